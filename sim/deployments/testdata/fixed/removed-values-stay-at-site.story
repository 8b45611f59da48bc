# A site forgets the oldest removals of retained messages although a queue still holds them, and the other end keeps the values.
breaks retained|heard-once|ends-on-retained
needs send clear
needs site scale
about send across numbered retain

site hub scale=15
site shop
device D0 at=shop qos=1 subject=a.>
wait 1s
send a.x count=12 numbered qos=1 retain
wait 1s
fault cut-link at=shop for=7s
send a.x clear count=12 numbered qos=1 retain

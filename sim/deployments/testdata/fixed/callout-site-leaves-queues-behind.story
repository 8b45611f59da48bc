# A site that a callout admits without a name gets a new queue at each reconnect. The old one keeps its messages, and takes new ones.
breaks stored|session|heard-by-group|heard-once|stored-once|drained|carried-for-receiver|ends-on-retained|retained|dropped-for-cause
needs site callout
needs fault|rebuild|reload|relogin|finalize
about send

site hub callout
site shop
device D0 at=shop qos=1 subject=a.>
wait 1s
fault cut-link at=shop
wait 2.5s
send a.x qos=1

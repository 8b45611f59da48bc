# A callout names no user, so the hub takes a restored site for a new one. Its former queue then keeps the site's own messages too.

site hub callout
site shop
device D1 at=shop qos=2 subject=*.x
backup shop
rebuild shop
send b.x at=shop qos=2

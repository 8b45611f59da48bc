# A hub takes two sites from one disk image for one site, and each misses what the other gets.
breaks stored|stored-promptly|stored-once|stored-in-order|session|heard|heard-once|heard-in-order|heard-by-group|retained|ends-on-retained|drained|carried-for-receiver
needs site image
about send

site shop
site depot image=shop
device D0 at=depot qos=2 subject=a.>
send a.y count=4 qos=2

# A connection may have only so many subscriptions.

account A limits.max_subscriptions=50
device D0 filters=1100 qos=1 subject=a.>

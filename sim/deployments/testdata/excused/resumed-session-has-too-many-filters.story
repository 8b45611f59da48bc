# A device that resumes a session has the filters of that session, which count towards max_subscriptions.

account A limits.max_subscriptions=50
device D0 away filters=1100 qos=1 subject=a.>
device D0 qos=1 subject=b.>

# An account whose sessions have no room misses a message of another account.

site hub max_file_store=131072
account A service_import
device D0 qos=1 subject=b.>
stream S0 subjects=[a.>]
publish a.x count=34 size=4096
publish a.x count=12 size=300
send b.x as=guest qos=1

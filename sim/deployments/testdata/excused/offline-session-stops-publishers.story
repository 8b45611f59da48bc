# An offline session stops its publishers once it has taken its part of the storage.

site hub max_file_store=131072 scale=15
device D0 away qos=1 subject=a.>
wait 1s
send a.x count=40 mqtt5 qos=1 size=4000

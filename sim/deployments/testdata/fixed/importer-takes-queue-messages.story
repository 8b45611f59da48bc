# Fixed: queue groups of one name in an exporting and an importing account share their messages.

account A stream_import
listen > as=guest queue=workers
listen a.> queue=workers
wait 1s
send a.y

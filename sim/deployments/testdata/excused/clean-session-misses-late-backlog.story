# A restarted hub queues a message before its link works again, and a clean session gets no backlog.

site hub leafnodes.ping_interval=5s link_users max_file_store=131072 scale=7 seed=669 servers=3
site shop leafnodes.ping_interval=5s remote.request_isolation scale=10
account A import.allow_trace private_exports service.response_threshold=1m service.response_type=stream share
user alice
user bob check_reads
stream S0 allow_atomic allow_msg_schedules at=shop metadata.owner=team republish.headers_only retention=interest subjects=[a.>,b.>]
device D0 qos=0 server=0 subject=b.>
device D1 at=shop clean qos=2 subject=a.>
send a.x at=shop count=4 post qos=1 retain
fault hung-disk all at=hub for=300ms
send a.x count=40 qos=2 server=1 size=4000
fault power-off all at=hub for=2.5s
consume C0 as=alice at=shop max_ack_pending=50 mode=push server=1 stream=S0
device D2 at=shop qos=2 share subject=a.>
device D3 at=shop qos=2 share subject=a.>
publish b.x count=4 delay=15s every=300ms server=1
wait 2.5s
send a.x at=shop count=1 qos=1
unplug D0
consume C1 as=bob at=shop mode=fetch server=2 stream=S0
fault hung-disk all at=hub for=300ms
send b.x at=shop count=1 post qos=1 size=4000
fault power-off all at=hub for=2.5s
wait 2.5s
send a.y count=4 every=300ms qos=1 server=0
send b.x count=40 every=300ms qos=1 server=2 size=4000
stream S1 at=hub subjects=[b.>]
publish b.x at=hub count=34 size=4096
publish b.x at=hub count=12 size=300

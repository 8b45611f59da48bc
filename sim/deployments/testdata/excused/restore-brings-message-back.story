# A limit removes a message before the worker asks for it. A restore brings it back, and the limit removes it again.

stream S0 max_msgs_per_subject=2 subjects=[a.*]
consume C1 mode=fetch stream=S0
publish a.x count=12 every=1s
backup hub
restore S0
publish a.x
wait 1s
backup hub
wait 1s
restore S0

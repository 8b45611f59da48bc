# Under the ack policy all, a reader behind a link misses what is delivered to a fetch that it has given up.

site depot scale=15
stream S0 at=depot storage=memory subjects=[a.*]
consume C0 ack_policy=all max_ack_pending=3 mode=fetch stream=S0
fault pause for=7s
publish a.x count=4

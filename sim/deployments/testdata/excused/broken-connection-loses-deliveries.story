# Deliveries that meet a broken connection are lost under the ack policies all and none.

stream S0 subjects=[a.>]
consume C0 ack_policy=all mode=push stream=S0
consume C1 ack_policy=none mode=push stream=S0
site shop
consume C2 ack_policy=all at=shop mode=push stream=S0
consume C3 ack_policy=none at=shop mode=push stream=S0
consume C4 at=shop backoff=[2s,4s] max_deliver=3 mode=push stream=S0
fault stall-link at=shop for=20s
publish a.x
wait 13s
fault cut-link at=shop
wait 13s
publish a.x

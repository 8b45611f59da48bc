# A delivery that a change of the leader meets is not given back to a push consumer with a queue group.

site hub servers=3
stream S1 num_replicas=3 subjects=[a.>]
consume C3 ack_policy=all deliver_group=readers mode=push stream=S1
publish a.x count=25 every=300ms
fault disk-full server=2

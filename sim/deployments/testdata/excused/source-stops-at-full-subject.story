# A source stops at a message whose subject is full, and its origin removes later messages meanwhile.

site depot
stream S0 max_msgs=5 subjects=[b.>]
fault stall-link at=depot
send b.x at=depot count=12 numbered
send b.x count=4
stream S1 discard=new discard_new_per_subject from=[S0] max_msgs_per_subject=2

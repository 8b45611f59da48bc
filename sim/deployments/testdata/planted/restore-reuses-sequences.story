breaks delivered

stream S0 subjects=[a.>]
consume C0 mode=ordered stream=S0
backup hub
publish a.x
restore S0
publish a.x

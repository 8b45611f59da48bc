# A restored stream uses sequences again, so an ordered consumer that has stayed open skips the messages that get them.
breaks delivered
needs restore|rebuild|unpurge
about consume mode=ordered
about publish|send restored

stream S0 subjects=[a.>]
consume C0 mode=ordered stream=S0
backup hub
publish a.x
restore S0
publish a.x

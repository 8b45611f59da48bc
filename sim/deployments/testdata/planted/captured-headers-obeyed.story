breaks recaptured

stream S0 republish subjects=[a.>]
publish a.x count=25 every=300ms expect=S0
stream S1 subjects=[r.*.*]

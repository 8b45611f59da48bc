# A link keeps nothing until it has worked after the first MQTT client came.
breaks stored|session|heard-by-group|ends-on-retained
needs fault|rebuild|relogin
about send across broken before-queue

site depot
stream S0 at=depot subjects=[a.>]
fault power-off at=depot
send a.x qos=1

# A list of keys of nats.go is incomplete or out of date, without an error, if its connection breaks.
breaks keys-listed
needs list
needs fault
about list disturbed

bucket K history=5
put K keys=12
put K
put K keys=3
fault disconnect aim=delivery skip=3
list K

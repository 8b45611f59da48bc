# Fixed: the next user of an MQTT client id is refused while the former user has an offline session.

user bob subscribe.allow=[a.*]
device D1 subject=b.>
device D1 as=bob

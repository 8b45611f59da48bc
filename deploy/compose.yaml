# Three servers, for clients on ports 4222 to 4224 of this machine; the console is at http://localhost:8222/.
#
#     docker build -t weir .
#     docker compose -f deploy/compose.yaml up --wait
#
# Neither clients nor servers need a password, so the ports are published on the loopback interface only.
name: weir

x-server: &server
  image: weir
  restart: unless-stopped
  healthcheck:
    test: [CMD, weir, health]
    interval: 5s
    start_period: 30s

services:
  weir-1:
    <<: *server
    command: -c /etc/nats/nats-server.conf -n weir-1 --no_advertise --cluster_name weir --cluster nats://weir-1:6222 --routes nats://weir-1:6222,nats://weir-2:6222,nats://weir-3:6222
    ports: ["127.0.0.1:4222:4222", "127.0.0.1:8222:8222"]
    volumes: ["weir-1:/data"]
  weir-2:
    <<: *server
    command: -c /etc/nats/nats-server.conf -n weir-2 --no_advertise --cluster_name weir --cluster nats://weir-2:6222 --routes nats://weir-1:6222,nats://weir-2:6222,nats://weir-3:6222
    ports: ["127.0.0.1:4223:4222", "127.0.0.1:8223:8222"]
    volumes: ["weir-2:/data"]
  weir-3:
    <<: *server
    command: -c /etc/nats/nats-server.conf -n weir-3 --no_advertise --cluster_name weir --cluster nats://weir-3:6222 --routes nats://weir-1:6222,nats://weir-2:6222,nats://weir-3:6222
    ports: ["127.0.0.1:4224:4222", "127.0.0.1:8224:8222"]
    volumes: ["weir-3:/data"]

volumes:
  weir-1:
  weir-2:
  weir-3:

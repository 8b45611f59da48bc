# Values that run Weir with the NATS Helm chart (https://github.com/nats-io/k8s). Build and push the image of the Dockerfile, then:
#
#     kubectl create secret generic weir-routes --from-literal=password="p$(openssl rand -hex 24)"
#     helm install weir nats/nats -f deploy/helm-values.yaml --set container.image.repository=REGISTRY/weir
#
# Install a new release. Weir neither joins a cluster of nats-server nor reads its volumes: "weir import" copies the streams.
# Leave config.gateway disabled.

container:
  image:
    repository: weir
    tag: latest
  env:
    ROUTE_PASSWORD:
      valueFrom:
        secretKeyRef: { name: weir-routes, key: password }
  merge:
    lifecycle:
      # A pod enters lame duck mode only once every stream keeps its majority without it, or is ended after four minutes.
      preStop:
        exec:
          command: [weir, can-stop, --ignore-unreplicated, --wait, 4m, --signal, ldm=/var/run/nats/nats.pid]

config:
  cluster:
    enabled: true
    replicas: 3
    merge:
      # Without a password, any pod that reaches the cluster port could join the cluster.
      authorization: { user: route, password: << $ROUTE_PASSWORD >> }
  jetstream:
    enabled: true
    fileStore:
      # The chart would allow streams the whole volume, which also holds the log and checkpoints. Change both sizes together.
      maxSize: 7Gi
      pvc:
        size: 10Gi

podTemplate:
  # An acknowledgement needs a majority, so no two servers may share a node.
  topologySpreadConstraints:
    kubernetes.io/hostname:
      maxSkew: 1
      whenUnsatisfiable: DoNotSchedule
  merge:
    metadata:
      # Weir serves /metrics itself; the exporter sidecar is optional.
      annotations:
        prometheus.io/scrape: "true"
        prometheus.io/port: "8222"
    spec:
      # The wait of preStop, and then lame duck mode.
      terminationGracePeriodSeconds: 300
      # The image runs as user 1000, which must be able to write to the volume.
      securityContext:
        fsGroup: 1000
        fsGroupChangePolicy: OnRootMismatch

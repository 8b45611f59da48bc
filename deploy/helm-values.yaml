# Values that run Weir with the NATS Helm chart (https://github.com/nats-io/k8s). Build and push the image of the Dockerfile, then:
#
#     kubectl create secret generic weir-routes --from-literal=password="p$(openssl rand -hex 24)" --from-literal=admin="$(openssl rand -hex 24)"
#     helm install weir nats/nats -f deploy/helm-values.yaml --set container.image.repository=REGISTRY/weir
#
# Install a new release. Weir neither joins a cluster of nats-server nor reads its volumes: "weir import" copies the streams.
# Leave config.gateway disabled. docs/kubernetes.md has the steps, and explains the probes.
#
# The chart expands the text under the keys $tplYaml and $tplYamlSpread as a Helm template.

container:
  image:
    repository: weir
    tag: latest
  env:
    ROUTE_PASSWORD:
      valueFrom:
        secretKeyRef: { name: weir-routes, key: password }
    # Draining and removing a server need a user of the system account. Unless your values define users, this is the password of "admin".
    # It differs from the route password, with which its holder could add a server and read the streams of every account.
    WEIR_SYSTEM_PASSWORD:
      valueFrom:
        secretKeyRef: { name: weir-routes, key: admin, optional: true }
  merge:
    # The chart adds the port and scheme of config.monitor, which must stay enabled.
    # A rollout waits until the replicas of a pod have caught up. A full volume or a damaged stream keeps no client away.
    # With the chart's own probe, a pod with a full volume would never become ready, and clients could not connect to purge its streams.
    startupProbe:
      httpGet: { path: "/healthz?startup=true" }
    readinessProbe:
      httpGet: { path: "/healthz?js-server-only=true" }
    livenessProbe:
      httpGet: { path: "/healthz?js-enabled-only=true" }
    lifecycle:
      # A hook cannot cancel a stop, so this one waits for nothing. The startup probe and the chart's disruption budget protect the majority.
      preStop:
        exec:
          command: [weir, --signal, ldm=/var/run/nats/nats.pid]

config:
  cluster:
    enabled: true
    replicas: 3
    merge:
      # Without a password, any pod that reaches the cluster port could join the cluster.
      authorization: { user: route, password: << $ROUTE_PASSWORD >> }
  patch:
    # A new server with a cluster block waits for a second server, so a release with one replica runs without that block.
    - $tplYamlSpread: |
        {{- if and .Values.config.cluster.enabled (eq (int .Values.config.cluster.replicas) 1) }}
        - { op: remove, path: /cluster }
        {{- end }}
  jetstream:
    enabled: true
    fileStore:
      # The chart would allow streams the whole volume, which also holds the log and checkpoints.
      # Set both sizes before the first install. To enlarge the volumes of a running release, see docs/kubernetes.md.
      maxSize: 7Gi
      pvc:
        size: 10Gi

podTemplate:
  # This spreads the servers evenly wherever the anti-affinity below is switched off.
  topologySpreadConstraints:
    kubernetes.io/hostname:
      maxSkew: 1
      whenUnsatisfiable: DoNotSchedule
  merge:
    metadata:
      # The alert WeirDown selects the pods by this label, whichever job of Prometheus scrapes them.
      labels:
        weir: server
      # Weir serves /metrics itself; the exporter sidecar is optional. The port is config.monitor.port.
      annotations:
        prometheus.io/scrape: "true"
        prometheus.io/port: "8222"
    spec:
      # Lame duck mode, and then the shutdown.
      terminationGracePeriodSeconds: 90
      # The image runs as user 1000, which must be able to write to the volume.
      securityContext:
        fsGroup: 1000
        fsGroupChangePolicy: OnRootMismatch
      # An acknowledgement needs a majority, so no two servers may share a node. If the servers of a running release already share one,
      # the rule is left out, because the upgrade would stop at a pod that no node can take.
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            $tplYaml: |
              {{- $labels := include "nats.selectorLabels" $ | fromYaml }}
              {{- $nodes := list }}
              {{- range (lookup "v1" "Pod" (include "nats.namespace" $) "").items }}
              {{-   $isServer := regexMatch (printf "^%s-[0-9]+$" $.Values.statefulSet.name) .metadata.name }}
              {{-   if and $isServer .spec.nodeName }}{{ $nodes = append $nodes .spec.nodeName }}{{ end }}
              {{- end }}
              {{- if lt (len (uniq $nodes)) (len $nodes) }}
              []
              {{- else }}
              - topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels: {{ toJson $labels }}
              {{- end }}

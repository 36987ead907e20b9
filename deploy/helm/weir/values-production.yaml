# Values for production; see docs/guides/production-on-kubernetes.md. Create the two secrets, and pass
# a second file with your image, storage and clients:
#   helm install weir deploy/helm/weir -f deploy/helm/weir/values-production.yaml -f values.yaml

auth:
  # With the keys cluster-token and admin-token, and operator-token if the operator is enabled.
  existingSecret: weir-tokens
  tokens:
    - {name: admin, role: admin, key: admin-token}

tls:
  # With the keys ca.crt, tls.crt and tls.key.
  existingSecret: weir-tls

networkPolicy:
  enabled: true

localPaths:
  restrict: true

jobmanager:
  replicas: 3
  # Strict, because a pod stays in the zone of its volume.
  topologySpreadConstraints:
    - {maxSkew: 1, topologyKey: topology.kubernetes.io/zone, whenUnsatisfiable: DoNotSchedule}
    - {maxSkew: 1, topologyKey: kubernetes.io/hostname, whenUnsatisfiable: ScheduleAnyway}
  # A node that is short of memory first evicts the pods that exceed their request.
  resources:
    requests: {memory: 1Gi}
    limits: {memory: 1Gi}

taskmanager:
  replicas: 0
  topologySpreadConstraints:
    - {maxSkew: 1, topologyKey: topology.kubernetes.io/zone, whenUnsatisfiable: ScheduleAnyway}
    - {maxSkew: 1, topologyKey: kubernetes.io/hostname, whenUnsatisfiable: ScheduleAnyway}
  memoryBytes: 2147483648
  resources:
    requests: {memory: 4Gi}
    limits: {memory: 4Gi}

provisioner:
  enabled: true
  # Node drains leave two of them running.
  minTaskManagers: 3
  # Room for the subtasks of an evicted pod.
  spareSlots: 2

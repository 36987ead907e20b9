# Goes on top of full-values.yaml. `shop` sets every value, and `default` only what is required.
auth:
  tokens: [{name: ci, role: operator, key: ci, profiles: [shop]}]
  accessKeys: [{name: terraform, role: operator, keyId: WEIRTERRAFORM, key: terraform, profiles: ["*"]}]
  certificates: [{subject: "CN=shop-ci", role: operator, profiles: [shop]}]
profiles:
  default: {tokenSecret: default-token, tlsSecret: default-tls}
  shop:
    executionRoles: ["arn:aws:iam::123456789012:role/shop-msf"]
    namespaces: [shop]
    catalogs: [shop, shop_archive]
    codeLocations: [s3://code/shop]
    dataLocations: [s3://out/shop, /data/shop]
    userCode: true
    maxSlots: 16
    tokenSecret: shop-token
    tlsSecret: shop-tls
    serviceAccount: {create: true, name: shop-pods, roleArn: "arn:aws:iam::123456789012:role/shop", annotations: {example.com/team: shop}}
    s3: {existingSecret: shop-s3, accessKeyIdKey: user, secretAccessKeyKey: password}
    secrets: {existingSecrets: [shop-database], envPrefix: SHOP_}
    image: {repository: registry.example.com/shop/weir, tag: "7"}
    flink: {enabled: true, javaOptions: [-Dteam=shop]}
    config: {log: {filter: debug}}
    replicas: 2
    memoryBytes: 3221225472
    resources: {limits: {memory: 6Gi}}
    storage: {size: 20Gi, storageClassName: ""}
    podDisruptionBudget: {enabled: true, maxUnavailable: 1, minAvailable: 2}
    nodeSelector: {team: shop}
    tolerations: []
    affinity: {}
    topologySpreadConstraints: []
    priorityClassName: ""
    podAnnotations: {example.com/team: shop}
    podLabels: {team: shop}
    extraEnv: [{name: SHOP_REGION, value: north}]
    extraVolumes: [{name: shop, persistentVolumeClaim: {claimName: shop}}]
    extraVolumeMounts: [{name: shop, mountPath: /data/shop}]

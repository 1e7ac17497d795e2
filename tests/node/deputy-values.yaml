# One replica on each node. The nodes share a kernel and so a boot id: a leader could not tell which of two standbys is on the other one.
replicas: 2
topologySpreadConstraints:
  - {maxSkew: 1, topologyKey: kubernetes.io/hostname, whenUnsatisfiable: DoNotSchedule, matchLabelKeys: [pod-template-hash]}

export const appLimits = {
  /** One announcement names them all. */
  apps: 32,
  parts: 32,
  images: 256,
  /** containerd's overlays allow about as many layers. */
  blobsPerImage: 130,
  /** A record holds the values and secrets of three versions, and must fit into a Secret of 1 MiB. */
  settingsBytes: 250_000,
  /** Helm keeps the chart and its manifests in one Secret too. */
  chartBytes: 1_000_000,
  messageLength: 1_000,
  /** Those of an application whose deletion is noticed. */
  workloads: 100,
  notes: 12,
  /** Lines of a diff for one object: the schema of a CRD has thousands of fields. */
  diffFields: 50,
  diffObjects: 10_000,
} as const

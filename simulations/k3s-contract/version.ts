/** The answer to `k3s --version`. It must not look like that of a real k3s. */
export const versionText = 'k3s version v0.0.0+contract-sim (k3s-contract-sim)'

/** The same with pods. */
export const podsVersionText = 'k3s version v1.34.3+contract-pods (k3s-contract-pods)'

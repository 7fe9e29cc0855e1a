/** Whether the name of an image source is that of a registry. Kairos also writes `docker:`. */
export function isInRegistry(source: string): boolean {
  return /^(oci|docker):/.test(source)
}

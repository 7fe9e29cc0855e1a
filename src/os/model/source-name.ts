/** Whether the name of an image source is that of a registry. Kairos also writes `docker:`. */
export function isInRegistry(source: string): boolean {
  return /^(oci|docker):/.test(source)
}

/** Adds `oci:` to the name of an image that has a registry, a tag or a digest. Any other text may be a path, and stays. */
export function withScheme(source: string): string {
  const hasRegistry = /^(localhost|[\w-]+(\.[\w-]+)+|[\w.-]+:\d+)\/\w/.test(source)
  const hasVersion = /^\w[\w.-]*(\/[\w.-]+)+[:@]\w/.test(source)
  return (hasRegistry || hasVersion) && !/^(dir|file|oci|docker):/.test(source) ? `oci:${source}` : source
}

interface Applications {
  readonly name: string
  readonly address: string
  readonly fixed: boolean
  readonly urls: readonly string[]
}

/** Where a site's applications answer. mDNS crosses no router, so the address is shown too. */
export function applicationsText(
  { name, address, fixed, urls }: Applications,
  urlsMax: number = urls.length,
): string {
  const places = urls.slice(0, urlsMax).join(', ') || name || address
  const more = urls.length > urlsMax ? ` and ${urls.length - urlsMax} more` : ''
  return `${places}${more}${places.includes(address) ? '' : ` (${fixed ? '' : 'currently '}${address})`}`
}

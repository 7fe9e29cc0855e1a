import { MusterError } from '../../errors/index.ts'

const debian = 'http://deb.debian.org/debian'

/** Debian's keys. On other distributions, apt does not trust them by default. */
export const debianKeyring = '/usr/share/keyrings/debian-archive-keyring.gpg'

/**
 * Lines of `sources.list` for the Debian release `suite` and its updates. Throws ERR_IMAGE_MIRROR.
 * @param mirrors URLs, of which one that ends in `security` replaces Debian's security archive; or else whole lines
 */
export function debianSources(suite: string, mirrors: readonly string[] = []): readonly string[] {
  const given =
    mirrors.length > 0 ? mirrors : (process.env['MUSTER_DEBIAN_MIRROR'] ?? '').split(' ').filter(Boolean)
  if (given.length > 0 && given.every((each) => each.startsWith('deb '))) return given
  const mirror = given.find((each) => !/^[a-z+]+:\/\S+$/.test(each))
  if (mirror !== undefined) throw new MusterError('ERR_IMAGE_MIRROR', { mirror })
  const { main = [debian], security = [`${debian}-security`] } = Object.groupBy(given, (url) =>
    /security\/?$/.test(url) ? 'security' : 'main',
  )
  return [
    ...main.flatMap((url) => [`${url} ${suite}`, `${url} ${suite}-updates`]),
    ...security.map((url) => `${url} ${suite}-security`),
  ].map((source) => `deb ${source} main contrib non-free non-free-firmware`)
}

/** Names Debian's keys in a line that has no options of its own. */
export function signedByDebian(line: string): string {
  return line.replace(/^deb (?!\[)/, `deb [signed-by=${debianKeyring}] `)
}

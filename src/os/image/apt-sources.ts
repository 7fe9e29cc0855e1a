import { existsSync, readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'

/**
 * Lines of `sources.list` for the Debian release `suite` and its updates, with the mirrors from this machine's own
 * sources. If they name only another release, its mirrors are used: a mirror has them all. Sources of other software
 * are left out. Firmware is always among the components.
 */
export function debianSources(suite: string, directory = '/etc/apt'): readonly string[] {
  const parts = join(directory, 'sources.list.d')
  const files = [
    join(directory, 'sources.list'),
    ...(existsSync(parts)
      ? readdirSync(parts)
          .toSorted()
          .map((name) => join(parts, name))
      : []),
  ].filter((path) => existsSync(path))
  const lines = files.flatMap((path) => {
    const text = readFileSync(path, 'utf8')
    if (path.endsWith('.sources')) return fromStanzas(text)
    return path.endsWith('.list') ? fromLines(text) : []
  })
  const found = [suite, ...releases].map((release) => sourcesOf(release, lines)).find((all) => all.length > 0)
  const texts = (found ?? []).map(({ uri, suite: named, components }) => {
    const all = new Set([...components.split(' '), 'non-free-firmware'])
    return `deb ${uri} ${named.replace(/^[a-z]+/, suite)} ${[...all].join(' ')}`
  })
  return [...new Set(texts)]
}

/** Releases that a build machine may run. */
const releases: readonly string[] = ['trixie', 'bookworm', 'forky', 'bullseye']

function sourcesOf(release: string, lines: readonly Source[]): readonly Source[] {
  const suites = [release, `${release}-updates`, `${release}-security`]
  const wanted = lines.flatMap((line) => {
    const components = line.components.split(/\s+/).filter((name) => debianComponents.has(name))
    return suites.includes(line.suite) && components.length > 0
      ? [{ ...line, components: components.join(' ') }]
      : []
  })
  // Others call their suites and components like Debian's. A mirror of Debian may have any name, too.
  const named = wanted.filter(({ uri }) => /debian/i.test(uri))
  return named.length > 0 ? named : wanted
}

const debianComponents: ReadonlySet<string> = new Set(['main', 'contrib', 'non-free', 'non-free-firmware'])

interface Source {
  readonly uri: string
  readonly suite: string
  readonly components: string
}

/** The one-line form: `deb [options] uri suite component…`. */
function fromLines(text: string): readonly Source[] {
  return text.split('\n').flatMap((line) => {
    const match = /^\s*deb\s+(?:\[[^\]]*\]\s+)?(\S+)\s+(\S+)\s+([^#]+)/.exec(line)
    if (match === null) return []
    return [{ uri: match[1] ?? '', suite: match[2] ?? '', components: (match[3] ?? '').trim() }]
  })
}

/** The form of stanzas: `Types:`, `URIs:`, `Suites:`, `Components:`. */
function fromStanzas(text: string): readonly Source[] {
  const stanzas = text
    .split('\n')
    .filter((line) => !line.startsWith('#'))
    .join('\n')
    .split(/\n\s*\n/)
  return stanzas.flatMap((stanza) => {
    const field = (name: string): string[] => {
      const value = new RegExp(`^${name}:(.*(?:\\n[ \\t].*)*)`, 'im').exec(stanza)?.[1] ?? ''
      return value.trim().split(/\s+/).filter(Boolean)
    }
    if (!field('Types').includes('deb') || field('Enabled')[0]?.toLowerCase() === 'no') return []
    const components = field('Components').join(' ')
    return field('URIs').flatMap((uri) => field('Suites').map((suite) => ({ uri, suite, components })))
  })
}

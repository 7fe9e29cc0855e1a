import { posix } from 'node:path'
import type { RuleViolation, WrittenFlag } from '../../../config/index.ts'
import { nameServerFault, nameServersIn } from '../../../core/addresses/name-servers.ts'
import { errorIn, linesOf, scriptsOf, type Site, warningIn } from './site.ts'

// CoreDNS forwards to the servers in the kubelet's resolv.conf. It exits if there is none, or if one is CoreDNS itself.

type Place = Pick<RuleViolation, 'path' | 'line'>

/** Name servers that a configuration sets in one place. */
interface Setting {
  /** The resolv.conf that will list them. */
  readonly file: string
  readonly servers: readonly string[]
}

const machineFile = '/etc/resolv.conf'
const resolvedFile = '/run/systemd/resolve/resolv.conf'
const stubFile = /^(\/run\/systemd\/resolve\/stub-|(\/usr)?\/lib\/systemd\/)resolv\.conf$/

/** Reports name servers with which CoreDNS would exit. */
export function checkDns(site: Site, flags: readonly WrittenFlag[]): readonly RuleViolation[] {
  const settings = settingsOf(site)
  const named = kubeletFiles(site, flags)
  const faultOf = (server: string): string | undefined => nameServerFault(server, site.config.spec.k3s)
  const errors = named.flatMap(({ place, file }): readonly RuleViolation[] => {
    const servers = serversIn(file, settings)
    const loop = servers?.find((server) => faultOf(server) === 'loop')
    if (
      servers === undefined ||
      (loop === undefined && servers.some((server) => faultOf(server) !== 'invalid'))
    )
      return []
    const message =
      loop === undefined
        ? `${file} has no name server: CoreDNS would not start`
        : `${file} names ${loop}, so CoreDNS would ask itself, detect the loop and exit`
    const suggestion = "Remove this setting: pods then get the machine's upstream name servers."
    // What replaces CoreDNS may not read the file.
    const mayWork =
      site.config.spec.k3s.disable.includes('coredns') ||
      (file.startsWith('/etc/') && scriptsOf(site).includes(file))
    return [
      {
        ...place,
        message,
        suggestion,
        ...(mayWork && { severity: 'warning' }),
      },
    ]
  })
  return [...errors, ...forwardLoops(site)]
}

/** Whether the configuration names a name server anywhere. */
export function setsNameServer(site: Site): boolean {
  return settingsOf(site).some(({ servers }) => servers.length > 0)
}

/** Undefined: only the machine knows. */
function serversIn(file: string, settings: readonly Setting[]): readonly string[] | undefined {
  if (stubFile.test(file)) return ['127.0.0.53']
  if (file === '/dev/null') return []
  const own = settings.filter((each) => each.file === file)
  if (own.length > 0) return own.flatMap(({ servers }) => servers)
  // The image links one to the other.
  return file === machineFile ? serversIn(resolvedFile, settings) : undefined
}

function settingsOf({ files, steps }: Site): readonly Setting[] {
  const inFiles = files.flatMap((file): readonly Setting[] => {
    if (/^\/(etc|run)\/systemd\/(network\/|resolved\.conf)/.test(file.path))
      return linesOf(file).flatMap(({ text }) => {
        const words = /^DNS\s*=\s*([^,"'_]+?)(?:\s+#.*)?$/.exec(text)?.[1]?.split(/\s+/)
        // systemd also takes a port, an interface and a name for TLS.
        const servers = words?.map((word) =>
          word.replace(/[%#].*/, '').replace(/^\[(.*)\].*|^([\d.]+):\d+$/, '$1$2'),
        )
        return servers === undefined ? [] : [{ file: resolvedFile, servers }]
      })
    if (file.text === undefined || file.text.startsWith('#!') || /\.ya?ml$/.test(file.path)) return []
    const servers = nameServersIn(file.text)
    return file.appends && servers.length === 0 ? [] : [{ file: file.path, servers }]
  })
  const inSteps = steps.flatMap(({ dns: { path = machineFile, nameservers = [] } = {} }) =>
    nameservers.length === 0 ? [] : [{ file: path, servers: nameservers }],
  )
  return [...inFiles, ...inSteps]
}

/** The files that the configuration gives the kubelet as its resolv.conf. */
function kubeletFiles(
  { files }: Site,
  flags: readonly WrittenFlag[],
): readonly { place: Place; file: string }[] {
  const inFlags = flags.map(({ path, line, name, value }) => ({
    place: { path, line },
    file: /^(?:kubelet-arg=-*)?resolv-conf=(.+)/.exec(`${name}=${value}`)?.[1],
  }))
  const inFiles = files.flatMap((file) =>
    linesOf(file).map(({ line, text }) => ({
      place: { path: [...file.key, 'content'], line },
      file: /^(?:resolvConf:\s*|Environment=.*K3S_RESOLV_CONF=)["']?([^\s"']+)/.exec(text)?.[1],
    })),
  )
  return [...inFlags, ...inFiles].flatMap(({ place, file }) =>
    file === undefined ? [] : [{ place, file: posix.normalize(file).replace(/^\/var\/run\//, '/run/') }],
  )
}

function forwardLoops({ files, config }: Site): readonly RuleViolation[] {
  return files
    .filter(({ text = '' }) => /\bname:\s*["']?coredns-custom\b/.test(text))
    .flatMap((file) =>
      linesOf(file).flatMap(({ line, text }) => {
        const targets = /^forward\s+\S+\s+([^{#]+)/.exec(text)?.[1]?.split(/\s+/) ?? []
        const loop = targets.find(
          (each) => nameServerFault(each.replaceAll(/^dns:\/\/|:53$/g, ''), config.spec.k3s) === 'loop',
        )
        // A query that was rewritten comes back for another zone.
        const report = /^\s*rewrite\s/m.test(file.text ?? '') ? warningIn : errorIn
        return loop === undefined
          ? []
          : [
              report(
                file,
                line,
                `CoreDNS would ask itself at ${loop}`,
                'Forward to a name server outside its pod.',
              ),
            ]
      }),
    )
}

import type { SourceFile, SourceImport, SourceTree } from './tree.ts'
import { parseSource } from './tree.ts'

/** A broken rule, in one line. */
export interface Violation {
  readonly rule: RuleName
  readonly file: string
  readonly detail: string
}

export type RuleName =
  | 'core-order'
  | 'core-pure'
  | 'layers'
  | 'adapters-apart'
  | 'composition-root'
  | 'contract-double'
  | 'zod-at-edges'
  | 'file-name'
  | 'import-extension'
  | 'text-read'
  | 'timer-loop'
  | 'http-client'
  | 'import-cycle'
  | 'routes-in-client'
  | 'client-without-terminal'

/** Folders of the core: each imports only itself and those before it. */
export const coreOrder: readonly string[] = [
  'model',
  'token',
  'identity',
  'membership',
  'consensus',
  'addresses',
  'planner',
  'overlay',
  'k3s',
  'backups',
  'status',
  'node',
]

/** Files that lie directly in `src/core` and hold the unions that the whole house speaks. */
const coreVocabulary = new Set(['ports', 'input', 'effect'])

/** What the core and `os/model` may import: codecs, which are functions of their input alone. */
const pureImports: readonly string[] = ['cborg', '@scure/base']

/** Parts that import at most one another; every layer above the core may use them. */
const leaves = new Set(['errors', 'system', 'terminal', 'version'])

/** Parts that may import adapters. `os/site-config` opens the files of the configuration, and parses its token. */
const compositionRoots = new Set(['components', 'os/wiring', 'os/site-config'])

/** What each part of `src` may import of the others. */
const mayImport: Readonly<Record<string, readonly string[]>> = {
  errors: ['errors'],
  system: ['errors', 'system'],
  terminal: ['terminal'],
  version: [],
  core: ['core'],
  apps: ['core', 'api', 'os/releases', 'os/registry', 'apps'],
  config: ['core', 'apps', 'config'],
  adapters: ['core', 'apps', 'adapters'],
  api: ['core', 'config', 'api'],
  'site-view': ['core', 'api', 'site-view'],
  dashboard: ['core', 'site-view', 'client', 'lab', 'dashboard'],
  components: [
    'apps',
    'core',
    'config',
    'adapters',
    'os/model',
    'os/ports',
    'os/disk',
    'os/registry',
    'os/releases',
    'os/secure',
    'os/install',
    'os/boot',
    'os/netboot',
    'os/wiring',
    'os/site-config',
    'components',
  ],
  agent: ['core', 'apps', 'config', 'api', 'site-view', 'components', 'agent'],
  lab: ['core', 'config', 'components', 'api', 'client', 'os/model', 'os/boot', 'os/image', 'lab'],
  'os/model': ['core', 'os/model'],
  'os/ports': ['core', 'os/model'],
  'os/secure': ['core', 'os/model', 'os/ports', 'os/secure'],
  'os/disk': ['core', 'os/model', 'os/ports', 'os/secure', 'os/disk'],
  'os/registry': ['core', 'os/model', 'os/ports', 'os/releases', 'os/registry'],
  'os/releases': ['core', 'os/model', 'os/ports', 'os/releases'],
  'os/site-config': [
    'core',
    'config',
    'adapters',
    'os/model',
    'os/ports',
    'os/disk',
    'os/releases',
    'os/site-config',
  ],
  'os/wiring': ['core', 'adapters', 'os/ports', 'os/disk'],
  'os/install': [
    'apps',
    'core',
    'config',
    'os/site-config',
    'os/model',
    'os/ports',
    'os/releases',
    'os/registry',
    'os/secure',
    'os/wiring',
    'os/install',
  ],
  'os/boot': [
    'core',
    'config',
    'api',
    'os/site-config',
    'site-view',
    'os/model',
    'os/ports',
    'os/wiring',
    'os/install',
    'os/boot',
  ],
  'os/netboot': ['api', 'os/model', 'os/ports', 'os/releases', 'os/wiring', 'os/install', 'os/netboot'],
  'os/image': [
    'core',
    'config',
    'os/netboot',
    'os/model',
    'os/ports',
    'os/registry',
    'os/secure',
    'os/boot',
    'os/image',
  ],
  client: [
    'apps',
    'site-view',
    'os/registry',
    'os/releases',
    'core',
    'config',
    'api',
    'os/site-config',
    'components',
    'os/model',
    'os/ports',
    'os/install',
    'os/image',
    'client',
  ],
  cli: [
    'apps',
    'os/netboot',
    'core',
    'config',
    'api',
    'client',
    'agent',
    'lab',
    'site-view',
    'dashboard',
    'os/model',
    'os/ports',
    'os/install',
    'os/boot',
    'os/image',
    'cli',
  ],
  index: ['core', 'config', 'api', 'components', 'agent', 'client'],
}

/** What the simulations may import of `src`. */
const simulationsMayImport: readonly string[] = [
  'core',
  'api',
  'agent',
  'client',
  'lab',
  'site-view',
  'dashboard',
]
/** What scenario files need besides: they are read as strictly as a configuration, by the same reader. */
const scenariosMayImport: readonly string[] = [...simulationsMayImport, 'config']

const zodFolders: readonly RegExp[] = [
  // Its peer protocol passes on the API's requests.
  /^src\/agent\/features\/volumes\/protection\//,
  /^src\/config\//,
  /^src\/(agent\/)?api\//,
  /^src\/cli\//,
]

/** Every broken rule of a tree. */
export function findViolations(tree: SourceTree): readonly Violation[] {
  const files = [...tree].map(([path, text]) => parseSource(path, text))
  return [
    ...files.flatMap(checkFile),
    ...[...tree].flatMap(([path, text]) => [
      ...checkTimers(path, text),
      ...checkHttp(path, text),
      ...checkClientBoundary(path, text),
    ]),
    ...findCycles(files.filter(({ path }) => /^(src|simulations)\//.test(path))),
  ]
}

/** Imports of types count too: a reader has to follow them. */
function findCycles(files: readonly SourceFile[]): Violation[] {
  const unvisited = new Map(files.map(({ path, imports }) => [path, imports]))
  const visit = (file: string, trail: readonly string[]): Violation[] => {
    if (trail.includes(file))
      return [
        { rule: 'import-cycle', file, detail: [...trail.slice(trail.indexOf(file)), file].join(' -> ') },
      ]
    const imports = unvisited.get(file) ?? []
    unvisited.delete(file)
    return imports.flatMap(({ target }) => (target === undefined ? [] : visit(target, [...trail, file])))
  }
  return files.flatMap(({ path }) => visit(path, []))
}

/** The files that may send HTTP themselves, and why. */
const httpClients: Readonly<Record<string, string>> = {
  'src/system/http.ts': 'the shared client',
  'src/adapters/k3s/etcd-remote.ts': 'gRPC',
  'src/adapters/k3s/hang-probes.ts': 'gRPC',
  'src/adapters/volumes/pods.ts': 'gRPC',
  'src/adapters/k3s/kube-watches.ts': 'HTTP/2 carries all watches over one connection',
  'src/client/ssh/remote-agent.ts': 'HTTP/2 only carries many connections over one ssh',
  'src/dashboard/page/connection.ts': 'it runs in the browser',
}

function checkHttp(file: string, text: string): Violation[] {
  if (!file.startsWith('src/') || file in httpClients) return []
  // Types, servers and pools of connections send nothing.
  const rest = text.replaceAll(
    /^import (type [^']*|\{(\s*(type \w+|createServer|Agent( as \w+)?),?)+\s*\} from )'.*'$/gm,
    '',
  )
  // Chunks are fetched too, by functions that the file declares or is given.
  const callsFetch =
    /(?<![\w.#])fetch\((?!\s*\w+:)/.test(text) && !/[{,] fetch(,| \})|\bfetch(:| =)/.test(text)
  if (!callsFetch && !/'node:http[s2]?'|from '(http[s2]?|undici)'|globalThis\.fetch/.test(rest)) return []
  return [{ rule: 'http-client', file, detail: 'sends HTTP itself: use `system/http.ts`' }]
}

/** The waits outside the runtime, by file below `src/agent`. Each ends with the request or the step that began it. */
const waits: Readonly<Record<string, readonly string[]>> = {
  'src/components/index.ts': ["the forwarder's launch, before libp2p loads"],
  'agent.ts': ['the event loop, whose failure must end the process', 'a write that blocks it'],
  'chunk-fetcher.ts': ['a slow peer', 'the next round for a chunk'],
  'failed-starts.ts': ['the exit after a failed start'],
  'features/backups/controller.ts': ['a request for a backup'],
  'features/clock/controller.ts': ['a start of k3s'],
  'features/nodes/demotion.ts': ['the removal of an etcd member'],
  'features/site/index.ts': ['the next line for a watcher'],
  'features/site/observer.ts': ['the expiry of reports', 'the expiry of support files'],
  'features/status/index.ts': ['the next line for a watcher'],
  'features/volumes/protection/driver.ts': [
    'a disruption budget',
    'the end of the pods in a move',
    "the scheduler's cache",
  ],
  'features/volumes/protection/index.ts': ['a server for a request'],
  'features/volumes/protection/operations.ts': [
    'the end of an operation',
    'the Kubernetes API for a request',
  ],
  'features/volumes/protection/outdated.ts': ['the links of a node that has just booted'],
  'features/volumes/protection/passes.ts': ['the marks on files to be old'],
  'features/volumes/protection/peers.ts': ["the end of a peer's job"],
  'features/volumes/protection/taker.ts': ['the next second'],
  'operations/turn.ts': ['another operation'],
}

/** Any timer can be made into a loop, so each one has to be listed. */
function checkTimers(file: string, text: string): Violation[] {
  if (!/^src\/(agent\/(?!runtime\/)|components\/)/.test(file)) return []
  const found = text.match(/\b(setInterval|setTimeout|setImmediate|sleep|later)\(|node:timers/g) ?? []
  if (found.length <= (waits[file.replace('src/agent/', '')]?.length ?? 0)) return []
  return [
    { rule: 'timer-loop', file, detail: `uses \`${found.at(-1)}\`: a loop of the agent is a controller` },
  ]
}

/** The command line reaches an agent only through the client, and the client knows no command line. */
function checkClientBoundary(file: string, text: string): Violation[] {
  if (file.startsWith('src/cli/') && /\/v1\/|api\/call\.ts/.test(text))
    return [{ rule: 'routes-in-client', file, detail: 'names a route or the transport: call `MusterClient`' }]
  const found = /\bInvocation\b|\bconsole\.|node:(?:readline|tty)|\/terminal\/|process\.(?:exit|std)\w*/.exec(
    // The relay is a program for the remote machine.
    file === 'src/client/ssh/scripts.ts' ? text.replaceAll('process.', '') : text,
  )
  if (!file.startsWith('src/client/') || found === null) return []
  return [
    {
      rule: 'client-without-terminal',
      file,
      detail: `uses \`${found[0]}\`: emit an event, or take a callback`,
    },
  ]
}

function checkFile(file: SourceFile): Violation[] {
  const found: Violation[] = []
  const broken = (rule: RuleName, detail: string): void => {
    found.push({ rule, file: file.path, detail })
  }
  if (
    !/^[a-z0-9]+(-[a-z0-9]+)*(\.(spec|system|lab|vm|config|d))?\.tsx?$/.test(
      file.path.split('/').at(-1) ?? '',
    )
  ) {
    broken('file-name', 'file names are kebab-case')
  }
  for (const each of file.imports) {
    // Bundles of released versions are JavaScript.
    const isRelease = each.target?.startsWith('simulations/releases/') === true
    if (each.target !== undefined && !/\.(tsx?|json)$/.test(each.target) && !isRelease) {
      broken('import-extension', `\`${each.specifier}\` has no extension`)
    }
    if (
      each.specifier === 'zod' &&
      file.path.startsWith('src/') &&
      !zodFolders.some((folder) => folder.test(file.path))
    ) {
      broken('zod-at-edges', 'zod stands only in the configuration, the APIs and the command line')
    }
    checkImport(file, each, broken)
  }
  if (file.path.startsWith('src/core/') || file.path.startsWith('src/os/model/')) {
    for (const name of file.impurities) broken('core-pure', `uses \`${name}\``)
    for (const text of file.textsRead) broken('text-read', `decides by the text «${text}»: compare a code`)
  }
  return found
}

function checkImport(
  file: SourceFile,
  { specifier, target }: SourceImport,
  broken: (rule: RuleName, detail: string) => void,
): void {
  const from = partOf(file.path)
  // For the partition table's `crc32`. The core also runs in the browser.
  if (file.path === 'src/os/model/gpt.ts' && specifier === 'node:zlib') return
  if ((from === 'core' || from === 'os/model') && target === undefined && !pureImports.includes(specifier)) {
    broken('core-pure', `imports \`${specifier}\``)
    return
  }
  const to = target === undefined ? undefined : partOf(target)
  if (target === undefined || to === undefined) {
    if (from !== undefined && target !== undefined)
      broken('layers', `imports ${target}, which lies outside of src`)
    return
  }
  if (file.path.startsWith('simulations/k3s-contract/')) {
    broken('contract-double', `imports ${target}: the double is the other side of the contract`)
    return
  }
  const allowed = file.path.startsWith('simulations/scenarios/') ? scenariosMayImport : simulationsMayImport
  // A share of the simulated seeds runs with real keys.
  const realKeys = file.path === 'simulations/world/identity.ts' && target.startsWith('src/adapters/crypto')
  // The sequences run the whole product.
  if (realKeys || file.path.startsWith('simulations/sequences/')) return
  if (file.path.startsWith('simulations/') && !leaves.has(to) && !allowed.includes(to))
    broken('layers', `imports ${target}`)
  if (from === undefined) return
  const isAdapter = (part: string): boolean => part === 'adapters' || part === 'os/disk'
  if (isAdapter(to) && from !== to && !compositionRoots.has(from)) {
    broken('composition-root', `imports ${target}: only a composition root knows adapters`)
  } else if (!mayImportFile(from, to, target))
    broken('layers', `imports ${target}: ${from} may not import ${to}`)
  if (from === 'adapters' && to === 'adapters' && adapterOf(file.path) !== adapterOf(target)) {
    broken('adapters-apart', `imports ${target}: adapters never import one another`)
  }
  if (from === 'core' && to === 'core') checkCoreOrder(file.path, target, broken)
}

function mayImportFile(from: string, to: string, target: string): boolean {
  // The client validates a configuration with the rules of the agent.
  if (from === 'client' && target === 'src/agent/token-config.ts') return true
  if (leaves.has(to) && from !== 'core' && !leaves.has(from)) return true
  return (mayImport[from] ?? []).includes(to)
}

function checkCoreOrder(
  path: string,
  target: string,
  broken: (rule: RuleName, detail: string) => void,
): void {
  const from = coreFolderOf(path)
  const to = coreFolderOf(target)
  if (from === to) return
  for (const folder of [from, to]) {
    if (!coreOrder.includes(folder) && !coreVocabulary.has(folder)) {
      broken('core-order', `\`${folder}\` has no place in the order of the core`)
      return
    }
  }
  if (coreRank(to) > coreRank(from)) broken('core-order', `imports ${target}: ${to} stands above ${from}`)
}

/** The vocabulary stands beside the node, above all other folders. */
function coreRank(folder: string): number {
  return coreVocabulary.has(folder) ? coreOrder.length - 1 : coreOrder.indexOf(folder)
}

function coreFolderOf(path: string): string {
  return (path.split('/')[2] ?? '').replace(/\.ts$/, '')
}

/** `src/adapters/crypto.ts` and `src/adapters/crypto/` are one adapter. */
function adapterOf(path: string): string {
  return (path.split('/')[2] ?? '').replace(/\.ts$/, '')
}

/** The part of `src` that a file belongs to, for example `core`, `components`, `os/disk`; undefined outside. */
function partOf(path: string): string | undefined {
  const [top, part = '', inner = ''] = path.split('/')
  if (top !== 'src') return undefined
  return (part === 'os' ? `os/${inner}` : part).replace(/\.ts$/, '')
}

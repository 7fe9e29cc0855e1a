import { gunzipSync } from 'node:zlib'
import type { MachineConfig, StageStep, StepFile, WriteFile } from '../../config/index.ts'
import { k3sEnvironmentFiles } from '../../config/index.ts'
import { messageOf } from '../../errors/index.ts'
import type { Action, Owner } from './actions.ts'
import { problem } from './actions.ts'

/** Largest size of a decompressed file, in bytes. */
const contentBytesMax = 64 * 1_024 * 1_024

/** Decodes the content of a file. Throws if it does not match its encoding. */
export function decodeContent(content: string, encoding: string | undefined): Uint8Array | string {
  switch (encoding) {
    case undefined:
    case '':
    case 'text/plain':
      return content
    case 'b64':
    case 'base64':
      return fromBase64(content)
    case 'gz':
    case 'gzip':
      // Binary data in YAML is either `!!binary`, which is base64 as well, or has one character for each byte.
      return gunzipSync(isBase64(content) ? fromBase64(content) : Buffer.from(content, 'latin1'), {
        maxOutputLength: contentBytesMax,
      })
    case 'gz+b64':
    case 'gz+base64':
    case 'gzip+b64':
    case 'gzip+base64':
      return gunzipSync(fromBase64(content), { maxOutputLength: contentBytesMax })
    default:
      throw new Error(`unknown encoding ${JSON.stringify(encoding)}`)
  }
}

/**
 * The usual modes as decimal numbers. If a program has rewritten a configuration, as Kairos' installer does, `0644` has
 * become 420. Read as octal digits, none of these numbers is a useful mode.
 */
const decimalModes: ReadonlySet<string | number> = new Set([
  0o400, 0o440, 0o444, 0o555, 0o600, 0o640, 0o644, 0o660, 0o664, 0o666, 0o700, 0o750, 0o755, 0o770, 0o775,
  0o777,
])

/** Whether the owner can read, the group may do no more than the owner, and others no more than the group. */
function isUsualMode(mode: number): boolean {
  const [owner, group, others] = [(mode >> 6) & 7, (mode >> 3) & 7, mode & 7]
  return mode <= 0o7777 && owner >= 4 && (group & ~owner) === 0 && (others & ~group) === 0
}

/** Whether a number makes sense as a mode in decimal, and not as octal digits: 320 is 0500, but 500 is 0500 too. */
function isDecimalMode(permissions: string | number): boolean {
  if (decimalModes.has(permissions)) return true
  if (typeof permissions !== 'number' || !Number.isInteger(permissions) || permissions < 0) return false
  const isOctal = /^[0-7]+$/.test(String(permissions))
  // Larger numbers are more likely typing errors, except for the mode of /tmp.
  if (!isUsualMode(permissions) || (permissions > 0o777 && permissions !== 0o1777)) return false
  return !isOctal || !isUsualMode(Number.parseInt(String(permissions), 8))
}

/** Reads permissions: `"0644"`, `0644`, `644` and the number 420 are the same mode. Undefined if it is no mode. */
export function modeOf(permissions: string | number | undefined, otherwise: number): number | undefined {
  if (permissions === undefined || permissions === '') return otherwise
  if (isDecimalMode(permissions)) return Number(permissions)
  const digits = String(permissions).replace(/^0o/, '')
  if (!/^[0-7]{1,5}$/.test(digits)) return undefined
  const mode = Number.parseInt(digits, 8)
  return mode <= 0o7777 ? mode : undefined
}

/** Reads an owner: `user:group`, `user` or `:group`. */
function ownerOf(text: string): Owner {
  const [user = '', group = ''] = text.split(':')
  return { ...(user === '' ? {} : { user }), ...(group === '' ? {} : { group }) }
}

/** `write_files:`, either those with `defer`, which are written at the end of the boot stage, or the others. */
export function planWriteFiles(files: readonly WriteFile[], deferred: boolean): readonly Action[] {
  return files.flatMap((file, index) => {
    if ((file.defer === true) !== deferred) return []
    return fileAction(`write_files.${index}`, file, file.append === true)
  })
}

/** Paths of the files that a configuration writes or fetches. */
export function writtenPaths({
  writeFiles,
  stages,
}: Pick<MachineConfig, 'writeFiles' | 'stages'>): ReadonlySet<string> {
  const steps = Object.values(stages).flat()
  const files = [
    ...writeFiles,
    ...steps.flatMap((step) => [...(step.files ?? []), ...(step.downloads ?? [])]),
  ]
  return new Set(files.map(({ path }) => path))
}

/** `files:` of a step. */
export function planStepFiles(step: StageStep, where: string): readonly Action[] {
  return (step.files ?? []).flatMap((file, index) => fileAction(`${where}.files.${index}`, file, false))
}

/** `directories:` of a step. */
export function planDirectories(step: StageStep, where: string): readonly Action[] {
  return (step.directories ?? []).map((directory, index): Action => {
    const reason = `${where}.directories.${index}`
    const mode = modeOf(directory.permissions, 0o755)
    if (mode === undefined) return noMode(reason, directory.permissions)
    if (!directory.path.startsWith('/')) return notAbsolute(reason, directory.path)
    return { kind: 'directory', reason, path: directory.path, ...accessTo(directory, mode, 0o050) }
  })
}

/** `downloads:` of a step. */
export function planDownloads(step: StageStep, where: string): readonly Action[] {
  return (step.downloads ?? []).map((download, index): Action => {
    const reason = `${where}.downloads.${index}`
    const mode = modeOf(download.permissions, 0o644)
    if (mode === undefined) return noMode(reason, download.permissions)
    const url = URL.parse(download.url)
    if (url === null || !/^https?:$/.test(url.protocol))
      return problem(reason, `${download.url} is not an http or https URL`)
    if (!download.path.startsWith('/')) return notAbsolute(reason, download.path)
    const name = url.pathname.split('/').at(-1) ?? ''
    const path = download.path.endsWith('/') ? `${download.path}${name}` : download.path
    const timeoutMs =
      (download.timeout === undefined || download.timeout === 0 ? 60 : download.timeout) * 1_000
    return {
      kind: 'fetch',
      reason,
      url: download.url,
      path,
      timeoutMs,
      ...accessTo({ ...download, path }, mode),
    }
  })
}

function fileAction(reason: string, file: WriteFile | StepFile, append: boolean): Action[] {
  const mode = modeOf(file.permissions, isForK3s(file.path) ? 0o600 : 0o644)
  if (mode === undefined) return [noMode(reason, file.permissions)]
  if (!file.path.startsWith('/')) return [notAbsolute(reason, file.path)]
  if (file.path.endsWith('/'))
    return [problem(reason, `${file.path} is a directory: add the name of the file`)]
  try {
    const content = decodeContent(file.content ?? '', file.encoding)
    const access =
      append && file.permissions === undefined ? { mode: undefined, ...ownerIn(file) } : accessTo(file, mode)
    return [{ kind: 'file', reason, path: file.path, content, append, ...access }]
  } catch (error) {
    const detail = messageOf(error)
    return [problem(reason, `${file.path}: the content is not \`${file.encoding}\`: ${detail}`)]
  }
}

/** Files whose reader does not run as root, and its group. */
const readerGroups: readonly (readonly [RegExp, string])[] = [
  [/^\/(etc|run)\/systemd\/network(\/|$|d\.conf)/, 'systemd-network'],
  [/^\/etc\/systemd\/resolved\.conf/, 'systemd-resolve'],
  [/^\/etc\/systemd\/timesyncd\.conf/, 'systemd-timesync'],
]

/** Mode and owner as written. A private file gets the group of its reader: it may hold a key, and stays private. */
function accessTo(
  file: Omit<StepFile, 'content' | 'encoding'>,
  mode: number,
  groupBits = 0o040,
): { mode: number; owner?: Owner } {
  const written = ownerIn(file)
  const group = readerGroups.find(([paths]) => paths.test(file.path))?.[1]
  const isPublic = (mode & (groupBits >> 3)) === groupBits >> 3
  if (group === undefined || isPublic) return { mode, ...written }
  return { mode: mode | groupBits, owner: { ...written.owner, group } }
}

/** Only root reads these files, and `registries.yaml` and others hold passwords. */
function isForK3s(path: string): boolean {
  return path.startsWith('/etc/rancher/') || Object.values(k3sEnvironmentFiles).flat().includes(path)
}

/** The owner of a file, by number or name. The fields for text have precedence. */
export function ownerIn(file: Pick<StepFile, 'owner' | 'group' | 'owner_string' | 'ownerstring'>): {
  owner?: Owner
} {
  const written = file.owner_string ?? file.ownerstring ?? file.owner
  const owner: Owner = {
    ...(file.group === undefined || file.group === '' ? {} : { group: file.group }),
    ...(typeof written === 'number' ? { user: written } : ownerOf(written ?? '')),
  }
  return Object.keys(owner).length === 0 ? {} : { owner }
}

function noMode(reason: string, permissions: string | number | undefined): Action {
  return problem(reason, `${JSON.stringify(permissions)} is not a valid file mode; use the form "0644"`)
}

function notAbsolute(reason: string, path: string): Action {
  return problem(reason, `${JSON.stringify(path)} is not an absolute path`)
}

function isBase64(text: string): boolean {
  return /^[A-Za-z0-9+/\s]+={0,2}\s*$/.test(text)
}

function fromBase64(text: string): Buffer {
  if (!isBase64(text) && text.trim() !== '') throw new Error('it is not valid base64')
  return Buffer.from(text.replaceAll(/\s/g, ''), 'base64')
}

import { posix } from 'node:path'
import type { AgentConfig, RuleViolation, StageStep, StepFile, WriteFile } from '../../../config/index.ts'
import type { Owner } from '../actions.ts'
import { decodeContent, modeOf, ownerIn } from '../plan-files.ts'

/** A file that a configuration writes. */
export interface SiteFile {
  /** On the machine. */
  readonly path: string
  /** Of the entry in the configuration. */
  readonly key: readonly string[]
  /** Undefined: it is downloaded, or cannot be decoded. */
  readonly text: string | undefined
  readonly mode: number
  readonly owner: Owner
  /** `text` is only a part of the file. */
  readonly appends: boolean
  /** Index in `phases`. */
  readonly phase: number
  /** Its step may not run on every machine. */
  readonly isConditional?: boolean
}

/** A shell command of a configuration. */
export interface SiteCommand {
  readonly key: readonly string[]
  readonly text: string
}

/** What a configuration puts on a machine. */
export interface Site {
  readonly config: AgentConfig
  readonly files: readonly SiteFile[]
  readonly commands: readonly SiteCommand[]
  readonly steps: readonly StageStep[]
}

/** When files are written, in order. */
export const phases: readonly string[] = [
  'write_files',
  'initramfs',
  'fs',
  'boot',
  'defer',
  'network',
  'reconcile',
]

/** Collects the files and commands of all parts of a boot. */
export function siteOf(config: AgentConfig): Site {
  const { writeFiles, runCommands, stages } = config.machine
  const files = writeFiles.map((file, index) =>
    fileOf(file, ['write_files', String(index)], file.defer === true ? 'defer' : 'write_files'),
  )
  const commands = runCommands.map((command, index) => ({
    key: ['runcmd', String(index)],
    text: [command].flat().join(' '),
  }))
  const steps: StageStep[] = []
  for (const [name, ofStage] of Object.entries(stages)) {
    const phase = name.replace(/\.(before|after)$/, '')
    if (!phases.includes(phase)) continue
    for (const [index, step] of ofStage.entries()) {
      // A step for another system may rightly hold files that no program here could read.
      if (step.only_os !== undefined && !/muster|debian|\.[*+]$/i.test(step.only_os)) continue
      const keyOf = (...rest: readonly (string | number)[]): string[] =>
        ['stages', name, index, ...rest].map(String)
      const overrides = (step.systemctl?.overrides ?? []).map(({ service, content }) => ({
        path: `/etc/systemd/system/${service.includes('.') ? service : `${service}.service`}.d/override.conf`,
        content,
      }))
      const own = [
        ...(step.files ?? []).map((file, at) => fileOf(file, keyOf('files', at), phase)),
        ...(step.downloads ?? []).map((file, at) => ({
          ...fileOf(file, keyOf('downloads', at), phase),
          text: undefined,
        })),
        ...overrides.map((file, at) => fileOf(file, keyOf('systemctl', 'overrides', at), phase)),
      ]
      const isConditional = Object.keys(step).some((key) => /^(if|only_|node$)/.test(key))
      files.push(...own.map((file) => ({ ...file, isConditional })))
      commands.push(...(step.commands ?? []).map((text, at) => ({ key: keyOf('commands', at), text })))
      steps.push(step)
    }
  }
  return { config, files, commands, steps }
}

function fileOf(file: WriteFile | StepFile, key: readonly string[], phase: string): SiteFile {
  return {
    path: posix.normalize(file.path),
    key,
    text: textOf(file),
    mode: modeOf(file.permissions, 0o644) ?? 0o644,
    owner: ownerIn(file).owner ?? {},
    appends: 'append' in file && file.append === true,
    phase: phases.indexOf(phase),
  }
}

/** Largest file that is checked, in bytes: a boot waits for the checks. */
const checkedBytesMax = 256 * 1_024

function textOf({ content = '', encoding }: WriteFile | StepFile): string | undefined {
  try {
    const bytes = Buffer.from(decodeContent(content, encoding))
    return bytes.length > checkedBytesMax ? undefined : bytes.toString()
  } catch {
    // The plan of the file reports it.
    return undefined
  }
}

/** Whether a command, a script or a unit of the site contains this text, and so may do what no check can see. */
export function mentions({ commands, files }: Site, text: string): boolean {
  const programs = files.filter(
    (file) => file.text?.startsWith('#!') === true || file.path.endsWith('.service'),
  )
  return [...commands, ...programs].some((each) => each.text?.includes(text) === true)
}

/** An error in a line of a file, or in the file as a whole. */
export function errorIn(
  file: SiteFile,
  line: number | undefined,
  message: string,
  suggestion?: string,
): RuleViolation {
  return { path: [...file.key, line === undefined ? 'path' : 'content'], line, message, suggestion }
}

/** A warning about a line of a file, or about the file as a whole. */
export function warningIn(
  file: SiteFile,
  line: number | undefined,
  message: string,
  suggestion?: string,
): RuleViolation {
  return { ...errorIn(file, line, message, suggestion), severity: 'warning' }
}

/** The lines of a file that are neither empty nor comments, trimmed. A backslash continues a line. */
export function linesOf({
  text = '',
}: SiteFile): readonly { readonly line: number; readonly text: string }[] {
  const lines: { line: number; text: string }[] = []
  let continues = false
  for (const [index, written] of text.split('\n').entries()) {
    const trimmed = written.trim()
    if (/^[#;]/.test(trimmed)) continue
    const part = trimmed.replace(/\\$/, ' ')
    if (continues) lines.at(-1)!.text += part
    else if (trimmed !== '') lines.push({ line: index + 1, text: part })
    continues = trimmed.endsWith('\\')
  }
  return lines
}

/** The commands and scripts of a configuration. What they do to a file that they name is unknown. */
export function scriptsOf({ commands, files }: Site): string {
  const scripts = files.filter(({ path, text = '' }) => text.startsWith('#!') || path.endsWith('.service'))
  return [...commands, ...scripts].map(({ text }) => text).join('\n')
}

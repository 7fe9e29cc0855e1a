import { fstatSync, readSync } from 'node:fs'
import { orElse } from '../../core/model/or-else.ts'
import { openFile } from '../../system/disposable.ts'

// Reads from the serial console how far a machine is. Until the guest agent runs, there is no other source.

/** Stage of a machine between power-on and a running agent. */
export type MachineStage = 'firmware' | 'live' | 'installing' | 'installed' | 'recovery'

/** What a console log shows of the newest boot. */
export interface BootProgress {
  readonly stage: MachineStage
  /** Newest step of the installer, or the reason why a boot failed; empty if there is neither. */
  readonly note: string
  /** How often the firmware started a boot entry, in the part of the log that was read. */
  readonly boots: number
  /** Lines about the agent that the machine's screen has logged since that boot. */
  readonly agent: string
  /** Whether the newest kernel panicked. */
  readonly hasPanicked: boolean
}

/** The firmware prints this for each entry that it starts. */
const firmwareMark = /BdsDxe: starting Boot/g
/** The kernel prints its command line among its first lines. */
const modeMark = /command line: [^\n]*muster\.mode=(live|installed|recovery)/gi
/** The installer prints this for each step. */
const installMark = /muster install: ([^\r\n]*)/g
/** The initrd prints this before it restarts the machine, or waits for the recovery key. */
const failureMark = /muster: (?:this boot has failed: |(?=the disk is locked))([^\r\n]*)/g

/** The log of the machine's screen contains this about the agent. */
const agentMark = /muster: (?:phase|role|plan|waits for|ready): [^\r\n]*/g

/** How much of the end of a log is read: enough for many boots. */
const tailBytes = 512 * 1_024

/** Interprets a console log. Pure. */
export function viewConsole(text: string): BootProgress {
  const starts = [...text.matchAll(firmwareMark)]
  const newest = text.slice(starts.at(-1)?.index ?? 0)
  const mode = [...newest.matchAll(modeMark)].at(-1)?.[1] as 'live' | 'installed' | 'recovery' | undefined
  const step = [...newest.matchAll(installMark)].at(-1)?.[1]?.trim() ?? ''
  const trouble = [...newest.matchAll(failureMark)].at(-1)?.[1]?.trim() ?? ''
  const hasPanicked = /Kernel panic - not syncing/.test(newest)
  return {
    stage: stageOf(mode, step),
    note: hasPanicked ? 'the kernel panicked' : mode === 'live' ? step || trouble : trouble || step,
    boots: starts.length,
    agent: [...newest.matchAll(agentMark)].map(([line]) => line).join('\n'),
    hasPanicked,
  }
}

function stageOf(mode: 'live' | 'installed' | 'recovery' | undefined, step: string): MachineStage {
  if (mode === undefined) return 'firmware'
  return mode === 'live' && step !== '' ? 'installing' : mode
}

/** The end of a console log; empty if there is none. */
export function readConsole(path: string, bytesMax = tailBytes): string {
  using file = orElse(() => openFile(path, 'r'), undefined)
  if (file === undefined) return ''
  const { size } = fstatSync(file.fd)
  const buffer = Buffer.alloc(Math.min(size, bytesMax))
  readSync(file.fd, buffer, 0, buffer.length, size - buffer.length)
  // Removes the terminal control sequences of the firmware and the boot loader.
  return buffer.toString('utf8').replaceAll(controls, '')
}

// eslint-disable-next-line no-control-regex -- the controls that firmware writes are what is looked for
const controls = /\u001B\[[0-9;?=]*[A-Za-z]|\u0000/g

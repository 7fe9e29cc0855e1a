import { rmSync } from 'node:fs'
import type { AgentConfig, Diagnostic } from '../../config/index.ts'
import { formatDiagnostic, readConfig } from '../../config/index.ts'
import { dataDiskRules } from '../model/data-disks.ts'
import { configPaths, systemPaths } from '../model/layout.ts'
import { errorText } from '../../errors/index.ts'
import { sha256 } from '../../system/sha256.ts'
import { linkAirgapImages, prepareImportCache } from './airgap-links.ts'
import { gatherConfig, placeGathered, placedSources } from './gather-config.ts'
import { placeHostKeys } from './host-keys.ts'
import type { Machine, MachineMode } from './machine.ts'
import { readFacts } from './machine.ts'
import { planMounts } from '../model/wanted-mounts.ts'
import { makeMounts } from './mounts.ts'
import type { MachineSettings } from './run-stages.ts'
import { StageRunner } from './run-stages.ts'
import { exists, makeDirectory, readIfThere, under, writeWhole } from './rooted-files.ts'
import type { StageProblem, StageResult } from './stage-report.ts'
import { noteResult } from './stage-report.ts'
import { k3sReadyStage } from '../../config/schema/stages.ts'
import { syncPath } from '../../system/files.ts'
import { argumentsFault, wantedArguments } from '../model/grub-options.ts'
import { extraDirectories } from '../model/extra-directories.ts'
import { stepsOf } from './steps.ts'

/**
 * The early part of a boot: gathers the configuration, and applies what the rest of the boot needs. Failures are
 * printed and recorded, and the boot continues.
 */
export async function applyEarly(machine: Machine): Promise<StageResult> {
  const { root, say } = machine
  const begin = performance.now()
  const { mode, imageId } = readFacts(root)
  const gathered = await gatherConfig(machine, mode)
  const notes = [...gathered.notes, ...gathered.leftOut]
  const problems: StageProblem[] = [
    ...logDiagnostics(machine, gathered.diagnostics),
    ...notes.map((message): StageProblem => ({ where: 'configuration', message, severity: 'warning' })),
  ]
  for (const note of notes) say(`configuration: ${note}`)
  const attempt = async (
    where: string,
    work: () => Promise<readonly StageProblem[] | void> | void,
  ): Promise<void> => {
    try {
      for (const each of (await work()) ?? []) {
        say(`${each.where}: ${each.message}`)
        problems.push(each)
      }
    } catch (error) {
      say(`${where}: ${errorText(error)}`)
      problems.push({ where, message: errorText(error), severity: 'error' })
    }
  }
  await attempt('mode', () => markMode(root, mode))
  await attempt('configuration', () => placeGathered(root, gathered))
  const { config } = gathered
  await attempt('install', () => makeMounts(machine, mode, planMounts(config?.machine.install)))
  await attempt('install.data_disks', async () => {
    if (mode !== 'installed' || dataDiskRules(config?.machine.install).length === 0) return
    const { DataDisks } = await import('./data-disks.ts')
    // Not a problem of this stage: the disk may still appear.
    const { faults } = await new DataDisks(machine).mount(config?.machine.install, true)
    for (const { message } of faults) say(message)
  })
  for (const path of extraDirectories(config?.machine.install).filter((each) => !exists(root, each)))
    await attempt('install.extra-dirs-rootfs', () => makeDirectory(root, path, { mode: 0o755 }))
  await attempt('install', async () => missingArguments(root, config))
  let result: StageResult = { stage: 'early', done: 0, durationMs: 0, problems: [] }
  if (config !== undefined) {
    const runner = new StageRunner(machine, settingsOf(config))
    await attempt('early', async () => {
      const mark = `${systemPaths.config}/${configPaths.afterReset}`
      const isAfterReset = mode === 'installed' && exists(root, mark)
      result = await runner.early(isAfterReset)
      if (!isAfterReset) return
      // Durably, before k3s starts: the steps may delete data.
      rmSync(under(root, mark))
      await syncPath(under(root, systemPaths.config))
    })
    await attempt('stages', () => {
      const awaitsK3s =
        mode === 'installed' &&
        config.k3s.enabled &&
        stepsOf(config.machine.stages, k3sReadyStage).steps.length > 0
      for (const name of [...runner.wantedLater(), ...(awaitsK3s ? ['k3s-ready'] : [])])
        writeWhole(root, `${systemPaths.stageWanted}${name}`, '', { mode: 0o644 })
    })
  }
  if (mode === 'installed')
    await attempt('container images', () => {
      linkAirgapImages(root)
      prepareImportCache(root, imageId)
    })
  await attempt('ssh', () => placeHostKeys(machine, mode))
  await attempt('iscsi', () => nameInitiator(root))
  const whole: StageResult = {
    ...result,
    durationMs: Math.round(performance.now() - begin),
    problems: [...problems, ...result.problems],
  }
  noteResult(root, whole)
  return whole
}

/** Gives the running system what a boot with `after` would, as far as `actionFor` allows that without a reboot. */
export async function applyLive(machine: Machine, before: AgentConfig, after: AgentConfig): Promise<void> {
  const runner = new StageRunner(machine, settingsOf(after))
  noteResult(machine.root, await runner.live(settingsOf(before)))
  for (const name of runner.wantedLater())
    writeWhole(machine.root, `${systemPaths.stageWanted}${name}`, '', { mode: 0o644 })
}

/** A rollback or an edit on the machine can leave it with an image that was built for another configuration. */
function missingArguments(root: string, config: AgentConfig | undefined): readonly StageProblem[] {
  const message = argumentsFault(
    wantedArguments(config?.machine.install),
    readIfThere(root, '/proc/cmdline') ?? '',
  )
  return message === undefined ? [] : [{ where: 'configuration', message, severity: 'warning' }]
}

/** For `--packages open-iscsi`: if two machines have one name, a target ends the session of one for the other. */
function nameInitiator(root: string): void {
  const path = '/etc/iscsi/initiatorname.iscsi'
  const { machineId } = readFacts(root)
  if (!exists(root, '/etc/iscsi') || exists(root, path) || machineId === '') return
  // The id itself must not leave the machine: machine-id(5).
  const own = sha256(`iscsi ${machineId}`).slice(0, 12)
  writeWhole(root, path, `InitiatorName=iqn.1993-08.org.debian:01:${own}\n`, { mode: 0o600 })
}

/** Writes Kairos' marker file for how the system was started. Conditions of steps use it. */
function markMode(root: string, mode: MachineMode): void {
  if (mode !== 'none')
    writeWhole(root, `/run/cos/${mode === 'installed' ? 'active' : mode}_mode`, '1', { mode: 0o644 })
}

/** Runs a later stage of the boot, with the configuration that the early part gathered. */
export async function applyStage(machine: Machine, stage: string): Promise<StageResult> {
  const { config } = readConfig(placedSources(machine.root), 'machine')
  const result: StageResult =
    config === undefined
      ? {
          stage,
          done: 0,
          durationMs: 0,
          problems: [
            { where: 'configuration', message: 'no valid configuration was found', severity: 'error' },
          ],
        }
      : await new StageRunner(machine, settingsOf(config)).stage(stage)
  noteResult(machine.root, result)
  return result
}

function settingsOf(config: AgentConfig): MachineSettings {
  return { ...config.machine, hostname: config.hostname }
}

/** Prints the errors and warnings of the configuration, and returns them with their places. */
function logDiagnostics(machine: Machine, diagnostics: readonly Diagnostic[]): readonly StageProblem[] {
  return diagnostics.map((diagnostic) => {
    machine.say(formatDiagnostic(diagnostic, { colour: false }))
    const { file, line, column, path, message, severity } = diagnostic
    return {
      where: `${file}:${line}:${column}`,
      message: path === '' ? message : `${path}: ${message}`,
      severity,
    }
  })
}

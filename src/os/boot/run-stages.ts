import { changedFiles } from '../../config/index.ts'
import { systemPaths } from '../model/layout.ts'
import { closeHomes, endedLogins, type Logins, restoreLeftovers } from './undo.ts'
import { randomBytes } from 'node:crypto'
import type { MachineConfig, StageStep, User } from '../../config/index.ts'
import { errorText } from '../../errors/index.ts'
import { parse } from './accounts.ts'
import type { Action } from './actions.ts'
import { problem } from './actions.ts'
import { applyAction, earlySearchPath, runCondition, runShared } from './apply-action.ts'
import { changeEntity } from './entities.ts'
import { followUps } from './follow-ups.ts'
import { isBelowLocalMount } from './fstab.ts'
import { fetchKeys, cachedKeys, rememberKeys, rememberedKeys } from './fetch-keys.ts'
import type { Machine, MachineFacts } from './machine.ts'
import { readFacts } from './machine.ts'
import { hashPassword, saltFrom } from './password.ts'
import { planDirectories, planDownloads, planStepFiles, planWriteFiles, writtenPaths } from './plan-files.ts'
import { planNetwork } from './plan-network.ts'
import type { UserKeys } from './plan-keys.ts'
import { planKeys, remoteKeys } from './plan-keys.ts'
import {
  planDns,
  planEnvironment,
  planHostname,
  planLocale,
  planModules,
  planSysctl,
  planTimesyncd,
  planTimeZone,
  planUnits,
  planUnitStarts,
} from './plan-system.ts'
import { planSshPasswords, planUsers, readAccounts, writeAccounts } from './plan-users.ts'
import type { AccountsSituation } from './plan-users.ts'
import { exists, readIfThere } from './rooted-files.ts'
import type { StageProblem, StageResult } from './stage-report.ts'
import { skipReason, stepsOf } from './steps.ts'
import { planWifi } from './wifi.ts'

/** What the configuration says about the machine, with its host name. */
export type MachineSettings = MachineConfig & { readonly hostname: string | undefined }

/** Stages that have a unit of their own. They run when there is a network. */
const laterStages: readonly string[] = ['network', 'reconcile']

/**
 * Applies a configuration, stage by stage. Each plan is made just before it runs, so that a step sees what earlier
 * steps have done. A failure is noted, and the next action runs.
 */
export class StageRunner {
  readonly #machine: Machine
  readonly #settings: MachineSettings
  readonly #problems: StageProblem[] = []
  readonly #written: string[] = []
  #done = 0
  #searchPath: string | undefined

  constructor(machine: Machine, settings: MachineSettings) {
    this.#machine = machine
    this.#settings = settings
  }

  /**
   * The early part of a boot: host name, users and their keys, `write_files`, then the stages initramfs, fs and boot,
   * after a reset also after-reset, then deferred files and `runcmd`.
   */
  async early(isAfterReset = false): Promise<StageResult> {
    return this.#measured('early', async () => {
      const settings = this.#settings
      this.#searchPath = earlySearchPath
      const has = (path: string): boolean => exists(this.#machine.root, path)
      await this.#do('timezone', () => planTimeZone(settings.timeZone, has))
      await this.#do('locale', () => planLocale(settings.locale, has))
      await this.#do('hostname', () =>
        planHostname(settings.hostname, this.#facts(), this.#read('/etc/hosts')),
      )
      await this.#do('users', () => planUsers(settings.users, this.#accounts()))
      await this.#giveKeys(topKeys(settings), 'ssh_authorized_keys')
      await this.#do('ssh_pwauth', () => planSshPasswords(settings.sshPasswords))
      await this.#do('wifi', () => planWifi(settings.wifi, has))
      await this.#writeFiles()
      for (const stage of ['initramfs', 'fs', 'boot']) await this.#runSteps(stage)
      if (isAfterReset) await this.#runSteps('after-reset')
      await this.#do('write_files', () => planWriteFiles(settings.writeFiles, true))
      await this.#followUp()
      await this.#runTogether(settings.runCommands)
    })
  }

  /** Changes the running system from the state that `before` has given it. No step or command runs again. */
  async live(before: MachineSettings): Promise<StageResult> {
    return this.#measured('reload', async () => {
      const { root } = this.#machine
      const after = this.#settings
      const logins = [before, after].map((one) => JSON.stringify([one.users, topKeys(one), one.sshPasswords]))
      if (logins[0] !== logins[1]) await this.#replaceLogins(before)
      const paths = changedFiles(before, after)
      const [earlier = [], later = []] = [before, after].map(({ writeFiles }) =>
        planWriteFiles(writeFiles, false).filter((each) => each.kind !== 'file' || paths.includes(each.path)),
      )
      await this.#do('write_files', () => later)
      restoreLeftovers(root, earlier, later)
    })
  }

  /** Plans the accounts from those of the image, as a boot does. */
  async #replaceLogins(before: MachineSettings): Promise<void> {
    const { root, run } = this.#machine
    const after = this.#settings
    const loginsOf = (settings: MachineSettings): Logins => ({
      users: settings.users,
      keys: topKeys(settings),
      passwd: this.#read('/etc/passwd'),
    })
    const files = readAccounts((path) => this.#read(`${systemPaths.image}${path}`))
    const planOf = (settings: MachineSettings): readonly Action[] => {
      const users = planUsers(settings.users, { ...this.#accounts(), files })
      const passwd = users.find((each) => each.kind === 'file' && each.path === '/etc/passwd')
      const names = parse(passwd?.kind === 'file' ? String(passwd.content) : files.passwd)
      const situation = { ...this.#keys(), hasUser: (user: string) => names.has(user) }
      return [
        ...users,
        ...planKeys(topKeys(settings), situation, 'ssh_authorized_keys'),
        ...planSshPasswords(settings.sshPasswords),
      ]
    }
    const [earlier, logins] = [planOf(before), loginsOf(before)]
    const remote = rememberKeys(root, topKeys(after), [])
    for (const each of await fetchKeys(this.#machine, remote))
      this.#note(each.where, each.message, each.severity)
    const later = planOf(after)
    await this.#do('users', () => later)
    restoreLeftovers(root, earlier, later)
    closeHomes(root, logins, loginsOf(after))
    // A directory that only looks like a machine has no sessions. The program fails for a user without one.
    if (root === '')
      for (const uid of endedLogins(logins, loginsOf(after)))
        await run(['loginctl', 'terminate-user', uid]).catch(() => undefined)
  }

  /** `write_files` without `defer`. Files below a mount point of their /etc/fstab are written once it is mounted. */
  async #writeFiles(): Promise<void> {
    const actions = planWriteFiles(this.#settings.writeFiles, false)
    const fstab = actions
      .map((each) =>
        each.kind === 'file' && each.path === '/etc/fstab' ? Buffer.from(each.content).toString() : '',
      )
      .join('\n')
    const waits = (action: Action): boolean => action.kind === 'file' && isBelowLocalMount(fstab, action.path)
    for (const part of [actions.filter((each) => !waits(each)), actions.filter(waits)]) {
      await this.#do('write_files', () => part)
      await this.#followUp()
    }
  }

  /** The commands of `runcmd`. */
  async #runTogether(commands: MachineSettings['runCommands']): Promise<void> {
    if (commands.length === 0) return
    try {
      const failures = await runShared(this.#machine, commands, this.#searchPath)
      for (const { index, message } of failures) this.#note(`runcmd.${index}`, message)
      this.#done += commands.length - failures.length
    } catch (error) {
      this.#note('runcmd', errorText(error))
    }
  }

  /** Runs one stage of `stages:` by its name. Stages with a network fetch keys first. */
  async stage(name: string): Promise<StageResult> {
    return this.#measured(name, async () => {
      if (laterStages.includes(name)) await this.#refreshKeys()
      await this.#runSteps(name)
    })
  }

  /** The later stages that have something to do, so that no program starts in vain. Call this after `early`. */
  wantedLater(): readonly string[] {
    const fetches = rememberedKeys(this.#machine.root).some((each) => remoteKeys([each]).length > 0)
    return laterStages.filter((name) => {
      const { steps, problems } = stepsOf(this.#settings.stages, name)
      return fetches || steps.length > 0 || problems.length > 0
    })
  }

  async #measured(stage: string, work: () => Promise<void>): Promise<StageResult> {
    const begin = performance.now()
    await work()
    await this.#followUp()
    return {
      stage,
      done: this.#done,
      durationMs: Math.round(performance.now() - begin),
      problems: this.#problems.splice(0),
    }
  }

  async #runSteps(stage: string): Promise<void> {
    const { steps, problems } = stepsOf(this.#settings.stages, stage)
    for (const { where, message } of problems) this.#note(where, message)
    for (const { where, step } of steps) {
      const facts = this.#facts()
      const reason = skipReason(step, { facts, exists: (path) => exists(this.#machine.root, path) })
      if (reason !== undefined) this.#machine.say(`${where}: skipped: ${reason}`)
      else if (await this.#holds(step, where)) await this.#runStep(step, where)
    }
  }

  async #holds(step: StageStep, where: string): Promise<boolean> {
    if (step.if === undefined) return true
    try {
      const exitCode = await runCondition(this.#machine, step.if)
      if (exitCode !== 0) this.#machine.say(`${where}: skipped: \`if\` exited with code ${exitCode}`)
      return exitCode === 0
    } catch (error) {
      this.#note(`${where}.if`, errorText(error))
      return false
    }
  }

  /**
   * The order within a step: accounts, directories, files, downloads, kernel, names, units, then commands, which find
   * all of that done. Units are started after the commands. (Kairos runs commands before it creates users.)
   */
  async #runStep(step: StageStep, where: string): Promise<void> {
    const { root } = this.#machine
    await this.#changeEntities(step.ensure_entities, 'ensure', `${where}.ensure_entities`)
    const users = Object.entries(step.users ?? {}).map(([name, user]) => ({ ...user, name }))
    await this.#do(`${where}.users`, () => planUsers(users, this.#accounts(), `${where}.users`))
    await this.#giveKeys(stepKeys(step), `${where}.authorized_keys`)
    for (const plan of [planDirectories, planStepFiles, planDownloads, planModules, planSysctl])
      await this.#do(where, () => plan(step, where))
    await this.#do(`${where}.hostname`, () =>
      planHostname(step.hostname, this.#facts(), this.#read('/etc/hosts'), `${where}.hostname`),
    )
    await this.#do(where, () => planDns(step, where))
    for (const plan of [planTimesyncd, planEnvironment])
      await this.#do(where, () => plan(step, where, (path) => readIfThere(root, path) ?? ''))
    const planUnitsOf = (isProgram: boolean) => (): readonly Action[] =>
      planUnits(step.systemctl, where).filter(({ kind }) => (kind === 'program') === isProgram)
    await this.#do(`${where}.systemctl`, planUnitsOf(false))
    await this.#followUp()
    await this.#do(`${where}.systemctl`, planUnitsOf(true))
    await this.#do(`${where}.commands`, () =>
      (step.commands ?? []).map((command, index): Action => ({
        kind: 'shell',
        reason: `${where}.commands.${index}`,
        command,
      })),
    )
    await this.#do(`${where}.systemctl`, () => planUnitStarts(step.systemctl, where))
    await this.#changeEntities(step.delete_entities, 'delete', `${where}.delete_entities`)
  }

  /** Adds keys to users. All keys that a user gets in this boot are in one file. */
  async #giveKeys(wanted: readonly UserKeys[], where: string): Promise<void> {
    if (wanted.length === 0) return
    await this.#do(where, () => {
      const all = rememberKeys(this.#machine.root, wanted)
      return this.#planKeysOf(wanted, all, where)
    })
  }

  async #refreshKeys(): Promise<void> {
    const all = rememberedKeys(this.#machine.root)
    const remote = all.filter((each) => remoteKeys([each]).length > 0)
    if (remote.length === 0) return
    const problems = await fetchKeys(this.#machine, remote)
    for (const each of problems) this.#note(each.where, each.message, each.severity)
    const where = 'ssh_authorized_keys'
    await this.#do(where, () => this.#planKeysOf(remote, all, where))
  }

  /** Plans all keys of the users that `some` names. */
  #planKeysOf(some: readonly UserKeys[], all: readonly UserKeys[], where: string): readonly Action[] {
    const users = new Set(some.map(({ user }) => user))
    return planKeys(
      all.filter(({ user }) => users.has(user)),
      this.#keys(),
      where,
    )
  }

  async #changeEntities(
    entities: StageStep['ensure_entities'],
    change: 'ensure' | 'delete',
    where: string,
  ): Promise<void> {
    for (const [index, { entity }] of (entities ?? []).entries()) {
      const reason = `${where}.${index}`
      await this.#do(reason, () => {
        const before = this.#accounts().files
        const changed = changeEntity(before, entity, change)
        return 'problem' in changed
          ? [problem(reason, changed.problem)]
          : writeAccounts(before, changed.files, reason)
      })
    }
  }

  /** Makes a plan and applies it. A plan or action that fails is noted, and the next action runs. */
  async #do(where: string, plan: () => readonly Action[]): Promise<void> {
    let actions: readonly Action[] = []
    try {
      actions = plan()
    } catch (error) {
      this.#note(where, errorText(error))
    }
    for (const action of actions) {
      if (action.kind === 'problem') {
        this.#note(action.reason, action.message, action.severity)
        continue
      }
      if (action.kind === 'file' && action.path === '/etc/fstab' && this.#isLiveOrRecovery) {
        this.#machine.say(`${action.reason}: /etc/fstab is not written in a ${this.#facts().mode} system`)
        continue
      }
      try {
        const isNews = action.kind === 'file' && !this.#holdsAlready(action.path, action.content)
        await applyAction(this.#machine, action, this.#searchPath)
        this.#done++
        if (isNews) this.#written.push(action.path)
      } catch (error) {
        this.#note(action.reason, errorText(error))
      }
    }
  }

  /** Makes running services read changed files again. */
  async #followUp(): Promise<void> {
    if (this.#facts().mode !== 'none') await this.#do('network', () => planNetwork(this.#machine.root))
    const written = this.#written.splice(0)
    const due = followUps.filter(({ below }) => written.some((path) => path.startsWith(below)))
    for (const argv of new Set(due.map((each) => each.argv))) {
      const changed = due.filter((each) => each.argv === argv).map(({ below }) => below)
      const reason = `changes to ${changed.join(', ')}`
      await this.#do(reason, () => [{ kind: 'program', reason, argv }])
    }
  }

  #note(where: string, message: string, severity: StageProblem['severity'] = 'error'): void {
    this.#problems.push({ where, message, severity })
    this.#machine.say(`${where}: ${message}`)
  }

  #read(path: string): string {
    return readIfThere(this.#machine.root, path) ?? ''
  }

  /** An empty file is news where there was none: networkd and systemd take it for a mask. */
  #holdsAlready(path: string, content: string | Uint8Array): boolean {
    return (
      readIfThere(this.#machine.root, path) ===
      (typeof content === 'string' ? content : Buffer.from(content).toString())
    )
  }

  /**
   * Whether this system does not run from its disk. It mounts none by /etc/fstab: the installer would take a mounted disk
   * for one in use, and what recovery has to repair may be that disk.
   */
  get #isLiveOrRecovery(): boolean {
    return ['live', 'recovery'].includes(this.#facts().mode)
  }

  #facts(): MachineFacts {
    return readFacts(this.#machine.root)
  }

  #accounts(): AccountsSituation {
    const written = writtenPaths(this.#settings)
    return {
      files: readAccounts((path) => this.#read(path)),
      hash: (password) => hashPassword(password, saltFrom(randomBytes(16))),
      hasProgram: (path) => exists(this.#machine.root, path) || written.has(path),
    }
  }

  #keys(): Parameters<typeof planKeys>[1] {
    const users = parse(this.#read('/etc/passwd'))
    return {
      hasUser: (user) => users.has(user),
      kept: (form) => cachedKeys(this.#machine.root, form),
    }
  }
}

/**
 * Keys of the users at the top level of a configuration. As on Kairos, the top-level `ssh_authorized_keys` belong to
 * each of them, or to root if there are none.
 */
function topKeys({ users, sshAuthorizedKeys }: MachineSettings): readonly UserKeys[] {
  const all: readonly User[] = users.length === 0 ? [{ name: 'root' }] : users
  return all
    .map(({ name, ssh_authorized_keys: own = [] }) => ({ user: name, keys: [...sshAuthorizedKeys, ...own] }))
    .filter(({ keys }) => keys.length > 0)
}

/** Keys of a step's users and its `authorized_keys`. */
function stepKeys(step: StageStep): readonly UserKeys[] {
  const users = Object.entries(step.users ?? {}).map(([user, wish]) => ({
    user,
    keys: wish?.ssh_authorized_keys ?? [],
  }))
  const others = Object.entries(step.authorized_keys ?? {}).map(([user, keys]) => ({ user, keys }))
  return [...users, ...others].filter(({ keys }) => keys.length > 0)
}

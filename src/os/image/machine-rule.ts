import type { AgentConfig, RuleViolation, MachineConfig, Rule, StageStep, User } from '../../config/index.ts'
import { k3sReadyStage, runStages } from '../../config/schema/stages.ts'
import type { AccountFiles } from '../boot/accounts.ts'
import { parse, planAccounts } from '../boot/accounts.ts'
import type { Action } from '../boot/actions.ts'
import { siteFilesRule } from '../boot/checks/site-files-rule.ts'
import { changeEntity } from '../boot/entities.ts'
import {
  planDirectories,
  planDownloads,
  planStepFiles,
  planWriteFiles,
  writtenPaths,
} from '../boot/plan-files.ts'
import { planKeys } from '../boot/plan-keys.ts'
import {
  planDns,
  planEnvironment,
  planHostname,
  planLocale,
  planSysctl,
  planTimeZone,
  planUnits,
  planUnitStarts,
} from '../boot/plan-system.ts'
import { planUsers } from '../boot/plan-users.ts'
import { badPattern, skipReason, stepsOf } from '../boot/steps.ts'
import { imageAccounts } from './image-accounts.ts'
import { hasShell, installsPackages, missingPrograms } from './missing-programs.ts'

type Path = readonly string[]

/** Reports what a machine would refuse or leave out: makes its plans, with an image in place of the machine. */
export const machineRule: Rule = (config, flags) => [
  ...accountsRule(imageAccounts)(config, flags),
  ...siteFilesRule(config, flags),
]

/** The plans alone, for an image with these accounts. */
export function accountsRule(accounts: AccountFiles): Rule {
  return (config) => new Rehearsal(config, accounts).faults
}

/** Placeholder facts: validation runs before there is a machine. */
const facts = {
  mode: 'installed',
  imageId: '',
  machineId: '0'.repeat(32),
  uuid: '0'.repeat(36),
  hostname: '',
  osIds: ['muster', 'debian'],
  osVersion: '13',
  imageVersion: '',
  arch: 'amd64',
} as const

class Rehearsal {
  readonly faults: RuleViolation[] = []
  readonly #written: ReadonlySet<string>
  #accounts: AccountFiles

  constructor({ machine, hostname }: AgentConfig, accounts: AccountFiles) {
    this.#accounts = accounts
    this.#written = writtenPaths(machine)
    this.#check([], planHostname(hostname, facts, ''))
    this.#check([], planTimeZone(machine.timeZone, hasTimeZone))
    this.#check(
      [],
      planLocale(machine.locale, () => false),
    )
    this.#addUsers(machine.users, (index) => ['users', String(index)])
    this.#check([], planWriteFiles(machine.writeFiles, false))
    for (const stage of runStages) {
      const earlier = this.faults.length
      this.#runStage(machine, stage)
      // Before 0.5.0, a configuration was valid whatever the steps of these two did.
      if (stage === 'after-reset' || stage === k3sReadyStage)
        this.faults.push(
          ...this.faults.splice(earlier).map((fault): RuleViolation => ({ ...fault, severity: 'warning' })),
        )
    }
    this.#check([], planWriteFiles(machine.writeFiles, true))
    for (const [index, command] of machine.runCommands.entries())
      this.#checkCommand(['runcmd', String(index)], [command].flat().join(' '))
  }

  /** Notes what plans could not do, and files whose owner will not be there. `where` begins the reasons of the plans. */
  #check(path: Path, actions: readonly Action[], where = ''): void {
    for (const action of actions) {
      const rest = action.reason.slice(where.length).split('.').filter(Boolean)
      const place = [...path, ...rest]
      if (action.kind === 'problem') this.#report(place, action.message, action.severity)
      else if ('owner' in action && action.owner !== undefined) {
        const { user, group } = action.owner
        this.#checkOwner(place, 'user', user, this.#accounts.passwd)
        this.#checkOwner(place, 'group', group, this.#accounts.group)
      }
    }
  }

  #checkOwner(path: Path, kind: string, name: string | number | undefined, file: string): void {
    if (name === undefined || /^\d+$/.test(String(name)) || parse(file).has(String(name))) return
    const message = `will be skipped: neither the configuration nor the image has the ${kind} ${name}`
    this.#report(path, message, 'warning')
  }

  #report(path: Path, message: string, severity: 'error' | 'warning', suggestion?: string): void {
    this.faults.push({ path, message, suggestion, ...(severity === 'error' ? {} : { severity }) })
  }

  #addUsers(users: readonly User[], placeOf: (index: number) => Path): void {
    const means = {
      hash: () => '*',
      hasProgram: (path: string) => hasShell(path) || this.#written.has(path),
    }
    for (const action of planUsers(users, { files: this.#accounts, ...means }, 'users')) {
      // Problems that are not tied to one user, such as a clear-text password, do not block a login.
      const index = Number(action.reason.split('.')[1])
      if (action.kind === 'problem' && !Number.isNaN(index))
        this.#report(placeOf(index), action.message, action.severity)
    }
    this.#accounts = planAccounts(this.#accounts, users, means).files
  }

  #runStage({ stages: all }: MachineConfig, stage: string): void {
    const { steps, problems } = stepsOf(all, stage)
    for (const { where, message } of problems) this.#report([], `${where} ${message}`, 'error')
    for (const { step } of steps) {
      const [name, index] = placeOf(all, step)
      const path = ['stages', name, String(index)]
      const pattern = badPattern(step)
      if (pattern !== undefined)
        this.#report([...path, pattern], 'is not a valid regular expression: the step never runs', 'error')
      // Steps for other systems, and what only a machine knows.
      const { only_os, only_os_version, only_service_manager } = step
      const known = { only_os, only_os_version, only_service_manager }
      if (skipReason(known, { facts, exists: () => true }) === undefined) this.#runStep(step, path)
    }
  }

  #runStep(step: StageStep, path: Path): void {
    this.#changeEntities(step.ensure_entities, 'ensure', [...path, 'ensure_entities'])
    const users = Object.entries(step.users ?? {}).map(([name, user]) => ({ ...user, name }))
    this.#addUsers(users, (index) => [...path, 'users', users[index]?.name ?? ''])
    for (const user of Object.keys(step.authorized_keys ?? {})) {
      const known = parse(this.#accounts.passwd)
      const situation = { hasUser: (name: string) => known.has(name), kept: () => '' }
      this.#check([...path, 'authorized_keys', user], planKeys([{ user, keys: [] }], situation, ''))
    }
    const where = 'step'
    for (const plan of [planDirectories, planStepFiles, planDownloads, planSysctl, planDns])
      this.#check(path, plan(step, where), where)
    this.#check(
      path,
      planEnvironment(step, where, () => ''),
      where,
    )
    this.#check(path, [...planUnits(step.systemctl, where), ...planUnitStarts(step.systemctl, where)], where)
    for (const [index, command] of (step.commands ?? []).entries())
      this.#checkCommand([...path, 'commands', String(index)], command)
    this.#changeEntities(step.delete_entities, 'delete', [...path, 'delete_entities'])
  }

  #changeEntities(entities: StageStep['ensure_entities'], change: 'ensure' | 'delete', path: Path): void {
    for (const [index, { entity }] of (entities ?? []).entries()) {
      const changed = changeEntity(this.#accounts, entity, change)
      if ('problem' in changed) this.#report([...path, String(index)], changed.problem, 'error')
      else this.#accounts = changed.files
    }
  }

  #checkCommand(path: Path, command: string): void {
    if (installsPackages(command)) {
      const message = 'installs packages, but the OS image is immutable'
      this.#report(
        path,
        message,
        'warning',
        'Add them to the image: `muster iso --base none --packages NAME`.',
      )
    }
    for (const { program, package: name } of missingPrograms(command)) {
      if ([...this.#written].some((file) => file.endsWith(`/${program}`))) continue
      const suggestion = `Build it with \`muster iso --base none --packages ${name}\`, unless you already did.`
      this.#report(path, `the image has no \`${program}\``, 'warning', suggestion)
    }
  }
}

/** Name of the stage and index of a step in the configuration: steps run in another order. */
function placeOf(all: MachineConfig['stages'], step: StageStep): readonly [string, number] {
  const found = Object.entries(all).find(([, steps]) => steps.includes(step))
  return found === undefined ? ['', -1] : [found[0], found[1].indexOf(step)]
}

/** Node has the same database as the image, but ignores case, and also knows abbreviations such as PST. */
function hasTimeZone(path: string): boolean {
  const name = path.replace('/usr/share/zoneinfo/', '')
  if (/(^|\/)[a-z]|^(?![CEMW]ET|[EHM]ST|GMT|UCT)[A-Z]{2}T$/.test(name)) return false
  try {
    const { timeZone } = new Intl.DateTimeFormat('en', { timeZone: name }).resolvedOptions()
    return timeZone === name || timeZone.toLowerCase() !== name.toLowerCase()
  } catch {
    return false
  }
}

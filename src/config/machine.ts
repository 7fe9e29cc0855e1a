import { warnOfAccess } from './access.ts'
import type { MachineConfig } from './agent-config.ts'
import { type RegistryAuthBlock, registryAuthFault } from './schema/registry-auth.ts'
import type { RootBlock } from './schema/root.ts'
import { helpForConflict, isK3sFile, judgeK3sFiles } from './foreign-k3s.ts'
import type { WriteFile } from './schema/system.ts'
import { idleKeys } from './schema/cloud-init.ts'
import { runStages, stageNames, unsupportedStepKeys } from './schema/stages.ts'
import type { StageStep, StepFile } from './schema/stages.ts'
import type { Statements } from './statements.ts'
import { notYet } from './statements.ts'
import { closest } from './suggest.ts'
import { faultOfHostname } from './template.ts'
import { warnOfUnread } from './unread-files.ts'
import { bundleWarning } from './bundles.ts'

/**
 * What applies a configuration. A machine with muster's image also applies the keys for the machine itself; an agent on
 * another system ignores them.
 */
export type Reader = 'agent' | 'machine'

/** Reads the keys for the machine itself, and warns about each that `reader` ignores. */
export function readMachine(root: RootBlock, statements: Statements, reader: Reader): MachineConfig {
  for (const key of Object.keys(root) as (keyof RootBlock)[]) {
    if (root[key] === undefined || always.has(key)) continue
    const remedy = idleKeys[key]
    if (remedy !== undefined) {
      statements.warning(
        key,
        'is not supported by muster and has no effect',
        remedy === '' ? undefined : remedy,
      )
      continue
    }
    if (key === 'bundles') statements.warning(key, bundleWarning.message, bundleWarning.suggestion)
    else if (key === 'upgrade' && upgradeKeys.some((each) => root.upgrade?.[each]) && reader === 'machine') {
      for (const other of Object.keys(root.upgrade!).filter((each) => !upgradeKeys.includes(each)))
        notYet(statements, `upgrade.${other}`, instead[key])
    } else if (!onMachines.has(key)) notYet(statements, key, instead[key])
    else if (reader === 'agent') {
      statements.warning(key, 'only takes effect on a machine that runs the muster image')
    }
  }
  const stages = Object.fromEntries(
    Object.entries(root.stages ?? {}).map(([name, steps = []]) => [name, steps]),
  )
  for (const [name, steps] of Object.entries(stages)) {
    checkStageName(name, statements, reader)
    if (reader === 'machine') steps.forEach((step, index) => checkStep(step, name, index, statements))
  }
  if (reader === 'machine') {
    warnOfInstall(root, statements)
    warnOfTemplates(root.write_files, ['write_files'], statements)
    warnOfTemplates(root.runcmd, ['runcmd'], statements)
    warnOfFiles(root.write_files, ['write_files'], statements)
    warnOfInstallers(root.runcmd, ['runcmd'], statements)
  }
  readLogin(root, 'install', statements)
  const upgradeLogin = readLogin(root, 'upgrade', statements)
  const machine: MachineConfig = {
    users: root.users ?? [],
    sshAuthorizedKeys: root.ssh_authorized_keys ?? [],
    sshPasswords: root.ssh_pwauth,
    timeZone: root.timezone,
    locale: root.locale,
    writeFiles: root.write_files ?? [],
    runCommands: root.runcmd ?? [],
    stages,
    install: root.install,
    ...(root.wifi && { wifi: root.wifi }),
    ...(root.upgrade?.[insecure] === true && { allowsInsecureUpgrades: true }),
    ...(upgradeLogin && { upgradeLogin }),
  }
  if (reader === 'machine') warnOfAccess(machine, statements)
  return machine
}

const insecure = 'allow-insecure-registries'
/** The keys of `upgrade` that have an effect. */
const upgradeKeys: readonly string[] = [insecure, 'registry-auth']

function readLogin(
  root: RootBlock,
  block: 'install' | 'upgrade',
  statements: Statements,
): RegistryAuthBlock | undefined {
  const login = root[block]?.['registry-auth'] as RegistryAuthBlock | undefined
  const fault = login && registryAuthFault(login)
  const suggestion = 'Set `username` and `password`, or one of `auth`, `identity-token` and `file`.'
  if (fault !== undefined) statements.error(`${block}.registry-auth`, fault, suggestion)
  return login
}

function warnOfInstall(root: RootBlock, statements: Statements): void {
  if ([root.install?.['bundles'] ?? []].flat().length > 0)
    statements.warning('install.bundles', bundleWarning.message, bundleWarning.suggestion)
  for (const block of ['install', 'upgrade'] as const)
    if (root[block]?.[insecure] === true)
      statements.warning(
        `${block}.${insecure}`,
        'registry passwords can be intercepted; images must still be signed',
        "Put the registry's CA in /etc/rancher/k3s/registries.yaml instead.",
      )
}

/** Top-level keys that work on every system, or have warnings of their own. */
const always: ReadonlySet<string> = new Set([
  'muster',
  'p2p',
  'k3s',
  'k3s-agent',
  'k0s',
  'k0s-worker',
  'kubevip',
  'name',
  'hostname',
  'labels',
  'location',
  'machines',
])

/** Top-level keys that only a machine with muster's image applies. */
const onMachines: ReadonlySet<string> = new Set([
  'users',
  'ssh_authorized_keys',
  'ssh_pwauth',
  'timezone',
  'locale',
  'wifi',
  'write_files',
  'runcmd',
  'stages',
  'install',
])

/** Top-level keys without effect, and what to use instead. */
const instead: Readonly<Partial<Record<keyof RootBlock, string>>> = {
  upgrade: 'use `muster upgrade` and its flags instead',
  config_url: '`muster init --from FILE` fetches it once',
  reset: 'use `muster machine reset` and its flags instead',
}

function checkStageName(name: string, statements: Statements, reader: Reader): void {
  const stage = name.replace(/\.(before|after)$/, '')
  const warn = (message: string, suggestion?: string): void =>
    statements.report.warning(statements.keyAt(['stages', name]), `stages.${name}`, message, suggestion)
  if (!stageNames.includes(stage) && !stageNames.includes(name)) {
    const near = closest(stage, stageNames)
    const message = `unknown stage \`${name}\`: it only runs if called explicitly`
    return warn(message, near === undefined ? undefined : `Did you mean \`${near}\`?`)
  }
  if (reader === 'machine' && !runStages.includes(stage)) {
    warn(
      `the stage \`${name}\` does not run automatically`,
      `These stages do: ${runStages.map((each) => `\`${each}\``).join(', ')}. To run this one, use \`muster machine apply --stage ${name}\`.`,
    )
  }
}

function checkStep(step: StageStep, stage: string, index: number, statements: Statements): void {
  for (const [key, reason] of Object.entries(unsupportedStepKeys)) {
    if (step[key as keyof StageStep] === undefined) continue
    const path = ['stages', stage, String(index), key]
    statements.report.warning(statements.keyAt(path), path.join('.'), `is ignored: ${reason}`)
  }
  const { hostname, ...others } = step
  const place = ['stages', stage, String(index)]
  warnOfTemplates(others, place, statements)
  warnOfFiles(step.files, [...place, 'files'], statements)
  warnOfUnread(step.downloads, [...place, 'downloads'], statements)
  warnOfInstallers(step.commands, [...place, 'commands'], statements)
  const fault = hostname === undefined ? undefined : faultOfHostname(hostname)
  if (fault === undefined) return
  const path = [...place, 'hostname']
  statements.report.warning(statements.keyAt(path), path.join('.'), `is ignored: ${fault}`)
}

function warnOfTemplates(value: unknown, path: readonly string[], statements: Statements): void {
  if (typeof value === 'string' && value.includes('{{')) {
    const message = 'templates are only expanded in host names; this value is used literally'
    statements.report.warning(statements.keyAt(path), path.join('.'), message)
  } else if (typeof value === 'object' && value !== null) {
    // k3s renders the templates of containerd itself.
    if ('path' in value && String(value.path).endsWith('.toml.tmpl')) return
    for (const [key, inner] of Object.entries(value)) warnOfTemplates(inner, [...path, key], statements)
  }
}

/** Warns of files that would mislead k3s, for example those of the cluster that a configuration was written for. */
function warnOfFiles(
  files: readonly (WriteFile | StepFile)[] | undefined,
  path: readonly string[],
  statements: Statements,
): void {
  warnOfUnread(files, path, statements)
  for (const [index, { path: file, content = '', encoding }] of (files ?? []).entries()) {
    const isPlain = ['', 'text/plain'].includes(encoding ?? '')
    if (!isPlain || !isK3sFile(file)) continue
    const faults = new Set(Object.values(judgeK3sFiles([{ path: file, text: content }], false).conflicts))
    const place = [...path, String(index), 'content']
    for (const fault of faults)
      statements.report.warning(statements.keyAt(place), place.join('.'), fault, helpForConflict(fault))
  }
}

/** Scripts and programs that install a Kubernetes. */
const installers =
  /\bget\.(k3s|rke2)\.io\b|\bk3s-install\.sh\b|\bk3s-io\/k3s\/\S*\binstall\.sh\b|\bINSTALL_K3S_|\bk3sup(-pro)? +(install|join)\b|\bkubeadm +(init|join)\b|(^|[\s;&|/])k3s +(server|agent)\b/

/** The installer of k3s starts a second k3s beside that of muster. */
function warnOfInstallers(
  commands: readonly (string | readonly string[])[] | undefined,
  path: readonly string[],
  statements: Statements,
): void {
  for (const [index, command] of (commands ?? []).entries()) {
    if (!installers.test([command].flat().join(' '))) continue
    const place = [...path, String(index)]
    const message = 'installs a second k3s next to the one that muster manages'
    statements.report.warning(statements.keyAt(place), place.join('.'), message, 'Remove this line.')
  }
}

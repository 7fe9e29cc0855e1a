import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { expect } from 'vitest'
import { MusterClient } from '../../../src/client/client.ts'
import { withTokenAlone } from '../../../src/lab/cloud-config.ts'
import { operatorKeyOf } from '../../../src/lab/operator.ts'
import type { Finished } from '../../../src/lab/run.ts'
import { type Said, until } from '../../support/site.ts'
import { timeFactor } from '../../support/time-factor.ts'
import { shownFingerprint } from '../support/gater.ts'
import { eventually, hostsOf } from '../support/kubernetes.ts'
import { imageIn } from '../support/rollout.ts'
import { settled } from './checks.ts'
import type { LifeCommand } from './script.ts'
import { lacksServer, type Outside, type Site } from './site.ts'

// The commands of a life, as the manual gives them. Each notes in the site what the operator may expect from now on.

/** Plays one command on a settled site. Returns what it chose, for the log. */
export const play: Readonly<Record<LifeCommand, (site: Site, said: Said) => Promise<string>>> = {
  'config apply': applyConfig,
  'token rotate': rotateToken,
  'spec set': setSpec,
  upgrade,
  add,
  admit,
  ban,
  leave,
  remove,
  recover,
  restore,
  rekey,
  'power cut of one': cutOne,
  'power cut of all': cutAll,
}

/** Machines outside that stay on; older ones are switched off, to spare the processors. */
const outsideMax = 2

/** Cuts the power of every machine, and starts them together. */
export async function restartAll(site: Site): Promise<void> {
  const hosts = await switchOffAll(site)
  await Promise.all(hosts.map((host) => site.lab.start(host)))
}

async function switchOffAll(site: Site): Promise<readonly string[]> {
  const hosts = [...site.members.keys(), ...site.outside.keys()]
  await Promise.all(hosts.map((host) => site.lab.cutPower(host)))
  site.hasKnocked = [...site.outside.values()].some(
    ({ why, token }) => why !== 'banned' && token !== site.token,
  )
  return hosts
}

function pick({ random }: Site, hosts: Iterable<string>): string {
  return random.sample([...hosts], 1)[0]!
}

function run({ lab }: Site, host: string, words: readonly string[]): Promise<Finished> {
  return lab.exec(host, ['muster', ...words], '', { timeoutMs: 600_000 * timeFactor })
}

async function succeed(site: Site, host: string, words: readonly string[]): Promise<Finished> {
  const ran = await run(site, host, words)
  expect(ran.code, `muster ${words.join(' ')} on ${host}: ${ran.stdout}${ran.stderr}`).toBe(0)
  return ran
}

/** Runs a command that needs the operator key, on any member. */
function sign(site: Site, ...words: readonly string[]): Promise<Finished> {
  return succeed(site, pick(site, site.members.keys()), [
    ...words,
    '--operator-key',
    operatorKeyOf(site.lab.state),
  ])
}

/** Installs a new machine with this file. */
function install({ lab }: Site, file: string): Promise<string> {
  writeFileSync(join(lab.state.directory, 'config.yaml'), file)
  return lab.add()
}

/** A member that the site can lose: any but the only server, and the one with the volumes. */
function dispensable(site: Site, said: Said): string {
  const hosts = site.script.servers === 1 ? hostsOf(said, 'worker') : [...said.keys()]
  return pick(
    site,
    hosts.filter((host) => host !== site.volumeHost),
  )
}

function dropMember(site: Site, host: string, why: Outside): void {
  site.former.set(site.members.get(host)!.nodeId, why)
  site.members.delete(host)
}

async function keepOutside(site: Site, host: string, why: Outside): Promise<void> {
  for (const older of [...site.outside.keys()].slice(0, 1 - outsideMax)) await switchOff(site, older)
  site.outside.set(host, { why, token: site.token })
}

async function switchOff(site: Site, host: string): Promise<void> {
  site.outside.delete(host)
  await site.lab.cutPower(host)
}

function roleOf(said: Said, host: string): string {
  return `${host}, a ${said.get(host)?.assignment?.role}`
}

/** The host that runs the command may restart for it, so the checks wait for the rollout, and not the command. */
async function applyConfig(site: Site): Promise<string> {
  const path = join(site.lab.state.directory, 'site.yaml')
  const level = site.applied === 'log_level: warn' ? 'error' : 'warn'
  site.applied = `log_level: ${level}`
  const change = (file: string): string => file.replace(/log_level: \w+/, `log_level: ${level}`)
  site.file = change(site.file)
  // As docs/guides/changing.md says: this file may have a token that was rotated since.
  const { stdout } = await succeed(site, pick(site, site.members.keys()), ['config', 'site'])
  writeFileSync(path, change(stdout), { mode: 0o600 })
  await sign(site, 'config', 'apply', '--file', path, '--no-wait')
  return site.applied
}

async function upgrade(site: Site): Promise<string> {
  const image = imageIn(join(site.lab.state.directory, 'images'), `${++site.version}`)
  await sign(site, 'rollout', 'start', '--image', image, '--no-wait')
  return `image ${site.version}`
}

async function setSpec(site: Site): Promise<string> {
  site.promoteAfterMs += 1_000
  const setting = `timers.promote_after=${site.promoteAfterMs / 1_000}s`
  await sign(site, 'spec', 'set', setting)
  return setting
}

/** Afterwards a machine boots from the old ISO, whose file would let it bootstrap a cluster alone. */
async function rotateToken(site: Site): Promise<string> {
  const { file, token } = site
  noteToken(site, await sign(site, 'token', 'rotate'))
  await settled(site)
  const late = await install(
    site,
    file.replace(/expect: \d+(\n {4}delay: \w+)?/, 'expect: 1\n    delay: 10s'),
  )
  site.outside.set(late, { why: 'old token', token })
  await settled(site)
  // Longer than a machine listens before it bootstraps alone.
  await sleep(12_000)
  await settled(site)
  await switchOff(site, late)
  return `${late} boots with the old one`
}

function noteToken(site: Site, { stdout }: Finished): void {
  const { file, token } = site
  site.token = stdout.trim()
  site.file = file.replace(token, site.token)
  site.hasKnocked = true
  // Those that are no members were cut off, and say so from now on.
  for (const [host, { why }] of site.outside)
    if (why !== 'banned') site.outside.set(host, { why: 'old token', token })
}

/** A majority of the servers dies, and comes back after the recovery. */
async function recover(site: Site, said: Said): Promise<string> {
  const { lab, script } = site
  const lost = site.random.sample(hostsOf(said, 'control-plane'), Math.ceil(script.servers / 2))
  const survivor = pick(
    site,
    [...said.keys()].filter((host) => !lost.includes(host)),
  )
  const client = new MusterClient({ socket: lab.socket(survivor) })
  await eventually(
    lab,
    () => 'no backup has a second copy',
    60,
    async () => (await client.backups()).items.find(({ holders }) => holders.length > 1),
  )
  await Promise.all(lost.map((host) => lab.cutPower(host)))
  await until(
    lab,
    `${survivor} misses them`,
    60,
    (now) => now.get(survivor)?.members.alive === said.size - lost.length,
  )
  const names = lost.map((host) => said.get(host)!.assignment!.name).join(',')
  await succeed(site, survivor, [
    'recover',
    '--lost',
    names,
    '--yes',
    '--operator-key',
    operatorKeyOf(lab.state),
  ])
  site.etcdId = undefined
  await Promise.all(lost.map((host) => lab.start(host)))
  return `${survivor} without ${lost.join(', ')}`
}

async function restore(site: Site): Promise<string> {
  const path = join(site.lab.state.directory, 'site.age')
  await succeed(site, pick(site, site.members.keys()), ['backup', path, '--force'])
  await sign(site, 'restore', path, '--yes')
  site.etcdId = undefined
  return 'a backup of a moment ago'
}

async function rekey(site: Site): Promise<string> {
  noteToken(site, await sign(site, 'rekey', '--yes'))
  site.etcdId = undefined
  return 'no node is banned'
}

async function add(site: Site): Promise<string> {
  const host = await install(site, site.file)
  site.members.set(host, undefined)
  return host
}

async function admit(site: Site): Promise<string> {
  const host = await install(site, withTokenAlone(site.file))
  site.outside.set(host, { why: 'not admitted', token: site.token })
  await settled(site)
  await sign(site, 'node', 'admit', `${await shownFingerprint(site.lab, host)}`)
  site.outside.delete(host)
  site.members.set(host, undefined)
  return host
}

async function ban(site: Site, said: Said): Promise<string> {
  const host = dispensable(site, said)
  dropMember(site, host, 'banned')
  noteToken(site, await sign(site, 'node', 'ban', '--keep-keys', said.get(host)!.assignment!.name))
  await keepOutside(site, host, 'banned')
  return roleOf(said, host)
}

async function leave(site: Site, said: Said): Promise<string> {
  const host = dispensable(site, said)
  await succeed(site, host, ['node', 'leave'])
  dropMember(site, host, 'left')
  await keepOutside(site, host, 'left')
  return roleOf(said, host)
}

/** Where admission is open, a removed machine that comes back joins again; elsewhere it stays outside. */
async function remove(site: Site, said: Said): Promise<string> {
  const host = dispensable(site, said)
  await site.lab.cutPower(host)
  dropMember(site, host, 'removed')
  const words = [
    'node',
    'remove',
    said.get(host)!.assignment!.name,
    '--operator-key',
    operatorKeyOf(site.lab.state),
  ]
  const on = pick(site, site.members.keys())
  let refusal = ''
  await eventually(
    site.lab,
    () => refusal,
    120,
    async () => {
      const { code, stderr } = await run(site, on, words)
      refusal = stderr
      if (code !== 0) expect(stderr).toMatch(/is online|a moment ago/)
      return code === 0 ? true : undefined
    },
  )
  if (site.script.admission === 'open' || lacksServer(site)) return roleOf(said, host)
  await settled(site)
  await site.lab.start(host)
  await keepOutside(site, host, 'removed')
  return `${roleOf(said, host)}, which comes back`
}

async function cutOne(site: Site, said: Said): Promise<string> {
  const host = pick(site, said.keys())
  await site.lab.cutPower(host)
  const others = [...said.keys()].filter((other) => other !== host)
  await until(site.lab, `the others miss ${host}`, 60, (now) =>
    others.every((other) => now.get(other)?.members.alive === others.length),
  )
  await site.lab.start(host)
  return roleOf(said, host)
}

/** The machines come back one after another. */
async function cutAll(site: Site): Promise<string> {
  const hosts = site.random.sample(await switchOffAll(site), Number.POSITIVE_INFINITY)
  for (const host of hosts) {
    await sleep(site.random.below(4_000))
    await site.lab.start(host)
  }
  return hosts.join(', ')
}

// Proves with real agents that wrong clocks end in a ready cluster. Each host's agent and k3s double run under libfaketime,
// with an offset file of their own: the clock of this machine is never set.
import { X509Certificate } from 'node:crypto'
import { existsSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { describe, expect } from 'vitest'
import { faketimeEnvironment, hasFaketime } from '../../simulations/k3s-contract/faketime.ts'
import { callAgent } from '../../src/api/call.ts'
import type { PlanResource, StatusResource } from '../../src/api/resources.ts'
import type { Lab } from '../../src/lab/lab.ts'
import { hostOf } from '../../src/lab/state.ts'
import type { Said } from '../support/site.ts'
import { bundle, until } from '../support/site.ts'
import { labConfig } from './support/config.ts'
import { oneLab } from './support/scenarios.ts'

const daySeconds = 86_400
const at1970 = (): number => daySeconds - Math.round(Date.now() / 1_000)
const ntpMark = 'run/systemd/timesync/synchronized'
const podsMark = 'sys/fs/cgroup/kubepods/cgroup.kill'

function pathOn(lab: Lab, host: string, path: string): string {
  return join(hostOf(lab.state, host).root, path)
}

function write(path: string, text: string): void {
  mkdirSync(dirname(path), { recursive: true })
  writeFileSync(path, text)
}

function setOffset(lab: Lab, host: string, seconds: number): void {
  write(pathOn(lab, host, 'etc/faketimerc'), `${seconds < 0 ? '' : '+'}${seconds}\n`)
}

function offsetDays(lab: Lab, host: string): number {
  return Number(readFileSync(pathOn(lab, host, 'etc/faketimerc'), 'utf8')) / daySeconds
}

/** Boots a host whose clock has this offset. */
async function boot(lab: Lab, host: string, seconds: number): Promise<void> {
  setOffset(lab, host, seconds)
  rmSync(pathOn(lab, host, 'run'), { recursive: true, force: true })
  mkdirSync(pathOn(lab, host, 'run'))
  await lab.start(host)
}

/** A `node` for `node BUNDLE agent --root ROOT`, under libfaketime. It keeps its name, by which the lab finds agents. */
function writeFakedNode(): string {
  const path = join(dirname(bundle), 'faked-node')
  const variables = Object.entries(faketimeEnvironment).map(([name, value]) => `${name}=${value}`)
  const environment = `export ${variables.join(' ')} FAKETIME_TIMESTAMP_FILE="$4/etc/faketimerc"`
  writeFileSync(path, `#!/bin/bash\n${environment}\nexec -a "$0" '${process.execPath}' "$@"\n`, {
    mode: 0o755,
  })
  return path
}

function reasonOf(status: StatusResource | undefined, type: string): string | undefined {
  return status?.conditions.find((one) => one.type === type)?.reason
}

/** Waits until every host is ready, with valid certificates and a clock that has this offset. */
function allWell(lab: Lab, days: number, clock = 'Agreed'): Promise<Said> {
  return until(lab, `all ready at ${days} days`, 60, (said) =>
    lab.hosts.every(({ name }) => {
      const status = said.get(name)
      const isOnTime =
        reasonOf(status, 'ClockAgreed') === clock && Math.abs(offsetDays(lab, name) - days) < 0.01
      return (
        isOnTime &&
        reasonOf(status, 'K3sReady') === 'Ready' &&
        status?.plan?.phase === 'active' &&
        reasonOf(status, 'CertificatesValid') === 'Valid'
      )
    }),
  )
}

function startsInDays(certificate: string | Buffer): number {
  return (
    Math.round((new X509Certificate(certificate).validFromDate.getTime() - Date.now()) / 1_000 / daySeconds) +
    0
  )
}

describe.skipIf(!hasFaketime)('three servers and a worker (skipped without libfaketime)', () => {
  const config = labConfig('{expect: 4}', '  set_clock: true\n')
  const scenario = oneLab({
    name: 'clocks',
    nodes: 4,
    config,
    program: [writeFakedNode(), bundle],
    startAgents: false,
  })
  const roles = { servers: [] as string[], worker: '' }
  const cutPower = (lab: Lab): Promise<unknown> =>
    Promise.all(lab.hosts.map(({ name }) => lab.cutPower(name)))
  const adminCertificate = (lab: Lab, host: string): string =>
    pathOn(lab, host, 'var/lib/rancher/k3s/server/tls/client-admin.crt')

  scenario('machines that all boot in 1970 bootstrap at the date of the build', async (lab) => {
    await Promise.all(lab.hosts.map(({ name }) => boot(lab, name, at1970())))
    const said = await allWell(lab, (Date.UTC(2026, 0, 1) - Date.now()) / 1_000 / daySeconds, 'Estimated')
    for (const [host, { assignment }] of said)
      if (assignment?.role === 'worker') roles.worker = host
      else roles.servers.push(host)
  })

  scenario(
    'after 400 days off, servers that kept the time correct one at 1970 and a worker far ahead',
    async (lab) => {
      await cutPower(lab)
      const offsets = [at1970(), 400 * daySeconds, 400 * daySeconds, 3_000 * daySeconds]
      const [first, ...others] = [...roles.servers, roles.worker]
      await boot(lab, first, offsets[0]!)
      await until(
        lab,
        'the first says that k3s waits for the time',
        30,
        (said) => said.get(first)?.waiting[0]?.for === 'clock',
      )
      await Promise.all(others.map((host, index) => boot(lab, host, offsets[index + 1]!)))
      await allWell(lab, 400)
      for (const host of roles.servers)
        expect(startsInDays(readFileSync(adminCertificate(lab, host)))).toBe(400)
    },
  )

  scenario('a site that runs two years ahead is set back when one server gets NTP', async (lab) => {
    await cutPower(lab)
    await Promise.all(lab.hosts.map(({ name }) => boot(lab, name, 730 * daySeconds)))
    const said = await allWell(lab, 730)
    // One clock with NTP counts only if it is a voter's, and a worker may vote in place of a server.
    const { voters } = await callAgent<PlanResource>(lab.socket('h1'), 'GET', '/v1/plan')
    const voter = roles.servers.find((host) => voters.includes(said.get(host)!.nodeId))!
    for (const { name } of lab.hosts) write(pathOn(lab, name, podsMark), '')
    setOffset(lab, voter, 0)
    write(pathOn(lab, voter, ntpMark), '')
    const arePodsEnded = (): boolean =>
      lab.hosts.every(({ name }) => readFileSync(pathOn(lab, name, podsMark), 'utf8') === '1')
    // Clocks are compared every 30 s, and a node that is still ready announces its restart for a minute.
    await until(lab, 'the pods of every host are restarted', 150, arePodsEnded)
    await allWell(lab, 0)
    for (const host of roles.servers) {
      expect(startsInDays(readFileSync(adminCertificate(lab, host)))).toBe(0)
      expect(existsSync(`${adminCertificate(lab, host)}.invalid`)).toBe(true)
    }
    expect(roles.servers.map((host) => lab.log(host)).join('\n')).toContain('in the Secret k3s-serving')
  })
})

// Proves with real agents that one file describes unlike machines on a LAN without DHCP, that changes need no reboot, and
// that disks decide who is a server. A host's hardware is what its own /sys says. Needs root, for a loop device.
import { wipeHost } from '../../src/lab/hosts.ts'
import { execFileSync } from 'node:child_process'
import {
  existsSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  rmSync,
  symlinkSync,
  truncateSync,
  writeFileSync,
} from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { afterAll, describe, expect, it } from 'vitest'
import type { HardwareItem } from '../../src/api/machine-resources.ts'
import { newNetwork } from '../../src/client/operator.ts'
import type { Lab } from '../../src/lab/lab.ts'
import { hostOf } from '../../src/lab/state.ts'
import { type Said, silentPairs, statuses, until, withLab } from '../support/site.ts'
import { timeFactor } from '../support/time-factor.ts'
import { labConfig } from './support/config.ts'
import { eventually, hostsOf, isReady, nodeOf } from './support/kubernetes.ts'
import { isSkipped, skipNote } from './support/obstacle.ts'
import { imageIn, rolloutUntil, startsOf } from './support/rollout.ts'
import { oneLab } from './support/scenarios.ts'

const directory = mkdtempSync(join(tmpdir(), 'muster-unlike-'))
const loops: string[] = []
afterAll(() => {
  for (const loop of loops) execFileSync('losetup', ['--detach', loop])
  rmSync(directory, { recursive: true, force: true })
})

const { token, operatorKey } = newNetwork({ name: 'unlike' })
const keyFlag = ['--operator-key', join(directory, 'operator.key')]
writeFileSync(keyFlag[1]!, operatorKey.privateKeyText, { mode: 0o600 })
const sshKey = 'ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIOMqqnkVzrm0SdG6UOoqKLsabgH5C9okWi0dh2l9GKJl'

const guide = readFileSync('docs/guides/unlike-machines.md', 'utf8')
const example = (heading: string): string => guide.split(`## ${heading}\n`)[1]!.split(/```(?:yaml)?\n/)[1]!
let config = `#cloud-config
${example('Write a rule')}${example('Addresses without DHCP')}  token: ${token}
  admission: open
  bootstrap: {expect: 4}
  control_plane: 3
  timers: {dead_after: 15s, boot_grace: 5s, promote_after: 5s}
`

function write(lab: Lab, host: string, files: Readonly<Record<string, string>>): void {
  for (const [path, text] of Object.entries(files)) {
    const file = join(hostOf(lab.state, host).root, path)
    mkdirSync(dirname(file), { recursive: true })
    writeFileSync(file, `${text}\n`, { mode: 0o755 })
  }
}

function build(lab: Lab, host: string, model: string, serial: string, gigabytes: number): void {
  write(lab, host, {
    'sys/class/dmi/id/product_name': model,
    'sys/class/dmi/id/product_serial': serial,
    'proc/meminfo': `MemTotal: ${Math.round(gigabytes * 0.94 * 2 ** 20)} kB`,
  })
}

/** With a scanner, and an empty disk that is the only one that it sees. */
function buildTill(lab: Lab, host: string, serial: string): void {
  build(lab, host, 'Till 2', serial, 8)
  const file = join(directory, serial)
  writeFileSync(file, '')
  truncateSync(file, 64 * 2 ** 20)
  const path = execFileSync('losetup', ['--find', '--show', '--partscan', file], { encoding: 'utf8' }).trim()
  loops.push(path)
  const listed = `${execFileSync('which', ['lsblk'], { encoding: 'utf8' }).trim()} "$@" ${path}`
  write(lab, host, {
    'sys/bus/usb/devices/1-1/idVendor': '05e0',
    'sys/bus/usb/devices/1-1/idProduct': '1200',
    'usr/bin/lsblk': `#!/bin/sh\n${listed} | sed 's/"type": *"loop"/"type": "disk"/'`,
    // Not every kernel reads a partition table by itself.
    'usr/bin/udevadm': `#!/bin/sh\npartx --update ${path} || true`,
    [`sys/class/block/${path.slice('/dev/'.length)}p1/size`]: '',
  })
}

async function muster(lab: Lab, ...words: readonly string[]): Promise<string> {
  const { code, stdout, stderr } = await lab.exec('h1', ['muster', ...words], '', {
    timeoutMs: 240_000 * timeFactor,
  })
  expect(code, `${stdout}${stderr}`).toBe(0)
  return stdout + stderr
}

/** The words that apply this file. */
function applying(text: string): readonly string[] {
  writeFileSync(join(directory, 'site.yaml'), text, { mode: 0o600 })
  return ['config', 'apply', '--file', join(directory, 'site.yaml'), ...keyFlag]
}

async function machines(lab: Lab): Promise<readonly HardwareItem[]> {
  const { stdout } = await lab.exec('h1', ['muster', 'get', 'machines', '-o', 'json'])
  return (JSON.parse(stdout) as { items: { node: HardwareItem }[] }).items
    .map(({ node }) => node)
    .toSorted((a, b) => a.name.localeCompare(b.name))
}

const reasonOf = (said: Said, host: string, type: string): string | undefined =>
  said.get(host)?.conditions.find((one) => one.type === type)?.reason

const allWell = (lab: Lab): Promise<Said> =>
  until(lab, 'all are ready at their addresses', 180, (said) =>
    lab.hosts.every(
      ({ name }) => reasonOf(said, name, 'LanAddress') === 'Assigned' && isReady(said.get(name)!),
    ),
  )

const addressOn = async (lab: Lab, host: string): Promise<string | undefined> =>
  /inet (192\.[\d.]+)/.exec((await lab.exec(host, ['ip', '-4', 'address', 'show', 'eth0'])).stdout)?.[1]

async function labelled(lab: Lab, key: string, value: string | undefined): Promise<void> {
  const { name } = (await statuses(lab)).get('h4')!.assignment!
  const look = async (): Promise<true | undefined> =>
    (await nodeOf(lab, name))?.metadata.labels?.[key] === value || undefined
  await eventually(lab, () => `${name} lacks ${key}=${value}`, 60, look)
}

async function checkTill(lab: Lab): Promise<void> {
  await labelled(lab, 'scanner', 'usb')
  const mount = join(hostOf(lab.state, 'h4').root, '/srv/receipts')
  expect((await lab.exec('h4', ['findmnt', '-no', 'SOURCE', mount])).stdout).toContain(`${loops.at(-1)}p1`)
}

describe('four unlike machines without DHCP', () => {
  const image = imageIn(directory, '1')
  const scenario = oneLab({
    name: 'unlike',
    nodes: 4,
    image,
    config,
    network: 'link-local',
    startAgents: false,
    healthSeconds: 30,
  })
  const startsOfAgent = (lab: Lab): readonly number[] =>
    lab.hosts.map(({ name }) => lab.log(name).split('agent started').length)

  scenario('become two servers, a witness and a labelled worker with a data disk', async (lab) => {
    build(lab, 'h1', 'Mini 7', 'PF3K2X', 16)
    build(lab, 'h2', 'Mini 7', 'Default string', 16)
    build(lab, 'h3', 'Stick', '', 2)
    buildTill(lab, 'h4', 'T-1')
    await Promise.all(lab.hosts.map(({ name }) => lab.start(name)))
    await until(lab, 'three servers', 180, (said) => hostsOf(said, 'control-plane').length === 3)
    const said = await allWell(lab)
    const all = await machines(lab)
    expect(all.map(({ name, role, witness, report }) => [name, role, witness, report?.rules])).toEqual([
      ['h2', 'control-plane', false, []],
      ['h3', 'control-plane', true, ['witness']],
      ['h4', 'worker', false, ['till']],
      ['office', 'control-plane', false, ['office']],
    ])
    expect(await Promise.all(['h2', 'h3', 'h4', 'h1'].map((host) => addressOn(lab, host)))).toEqual(
      all.map(({ lan }) => lan),
    )
    expect(new Set(all.map(({ lan }) => lan)).size).toBe(4)
    expect(await silentPairs(lab, said)).toEqual([])
    await checkTill(lab)
    process.stdout.write(await muster(lab, 'get', 'machines'))
  })

  scenario('take an SSH key without a restart, and a label with that of one agent', async (lab) => {
    const [boots, agents] = [startsOf(lab), startsOfAgent(lab)]
    config += `ssh_authorized_keys: [${sshKey}]\nusers: [{name: root}]\n`
    expect(
      (await muster(lab, ...applying(config), '--dry-run')).match(/Apply without a restart/g),
    ).toHaveLength(4)
    await muster(lab, ...applying(config))
    for (const { root } of lab.hosts)
      expect(readFileSync(join(root, 'etc/ssh/authorized_keys.d/root'), 'utf8')).toBe(`${sshKey}\n`)
    expect(startsOfAgent(lab)).toEqual(agents)

    for (const [from, to, value] of [
      ['{scanner: usb}', '{scanner: usb, row: b}', 'b'],
      [', row: b}', '}', undefined],
    ] as const) {
      config = config.replace(from, to)
      expect((await muster(lab, ...applying(config), '--dry-run')).match(/ None$/gm)).toHaveLength(3)
      await muster(lab, ...applying(config))
      await labelled(lab, 'row', value)
    }
    expect(startsOfAgent(lab)).toEqual(agents.map((count, index) => count + (index === 3 ? 2 : 0)))
    expect(startsOf(lab)).toEqual(boots)
  })

  scenario('go back from a change with which the agent does not start', async (lab) => {
    const boots = startsOf(lab)
    const mark = (root: string): string => join(root, 'var/lib/rancher/k3s/server/manifests/mark.yaml')
    // The health check of the first node fails for as long as the new file is in effect.
    for (const { name, root } of lab.hosts)
      await lab.spawn(name, [
        'sh',
        '-c',
        `until [ -e ${mark(root)} ]; do sleep 0.1; done; rm ${mark(root)}
        while grep -qr mark.yaml ${root}/etc/muster; do pkill -9 -f -- '^[^#]* agent --[r]oot '; sleep 0.2; done`,
      ])
    const more = 'write_files: [{path: /var/lib/rancher/k3s/server/manifests/mark.yaml, content: "# none"}]\n'
    await muster(lab, ...applying(config + more), '--no-wait')
    const { items } = await rolloutUntil(lab, 'it is halted', 120, ({ state }) => state === 'halted')
    expect(items.filter(({ progress }) => progress === 'refused')).toMatchObject([
      { detail: expect.stringContaining('agent is not responding') },
    ])
    await allWell(lab)
    await muster(lab, ...applying(config))
    expect(startsOf(lab)).toEqual(boots)
  })

  scenario('restart k3s for a mirror, on the server that a rule names', async (lab) => {
    const { root } = hostOf(lab.state, 'h2')
    const k3s = async (): Promise<string> =>
      (await lab.exec('h2', ['pgrep', '-o', '-f', '^[^#]* server --data-dir '])).stdout
    const [boots, before] = [startsOf(lab), await k3s()]
    const file = "{path: /etc/rancher/k3s/registries.yaml, content: 'mirrors: {}'}"
    const changed = config.replace(
      'machines:\n',
      `machines:\n  - {match: {name: h2}, write_files: [${file}]}\n`,
    )
    await muster(lab, ...applying(changed))
    expect(existsSync(join(root, 'etc/rancher/k3s/registries.yaml'))).toBe(true)
    expect(await k3s()).not.toBe(before)
    await muster(lab, ...applying(config))
    expect(existsSync(join(root, 'etc/rancher/k3s/registries.yaml'))).toBe(false)
    expect(startsOf(lab)).toEqual(boots)
  })

  scenario('refuse rules that contradict each other on a machine', async (lab) => {
    const rule = "machines:\n  - {match: {model: 'Mini*'}, location: cellar}\n"
    const { code, stderr } = await lab.exec('h1', [
      'muster',
      ...applying(config.replace('machines:\n', rule)),
    ])
    expect([code, stderr]).toEqual([
      4,
      expect.stringContaining('on office, the rules #1 and office give location'),
    ])
  })

  scenario('name the box that is off, and give its successor the address and the settings', async (lab) => {
    const address = await addressOn(lab, 'h4')
    const { nodeId } = (await statuses(lab)).get('h4')!
    await wipeHost(lab.state, hostOf(lab.state, 'h4'))
    await expect
      .poll(() => muster(lab, 'why'), { timeout: 60_000 * timeFactor, interval: 2_000 })
      .toContain('under the counter, Till 2, serial number T-1')
    buildTill(lab, 'h4', 'T-2')
    await lab.start('h4')
    await allWell(lab)
    expect(await addressOn(lab, 'h4')).not.toBe(address)
    await muster(lab, 'node', 'remove', nodeId, ...keyFlag)
    await expect.poll(() => addressOn(lab, 'h4'), { timeout: 60_000 * timeFactor }).toBe(address)
    expect(await silentPairs(lab, await allWell(lab))).toEqual([])
    await checkTill(lab)
  })

  scenario('stay together beside a squatter, and move to another subnet', async (lab) => {
    const address = `${await addressOn(lab, 'h2')}/32`
    await lab.exec('h3', ['ip', 'address', 'add', address, 'dev', 'eth0'])
    await until(lab, 'h2 gives way', 90, (said) => reasonOf(said, 'h2', 'LanAddress') === 'Taken')
    expect(await addressOn(lab, 'h2')).toBeUndefined()
    await eventually(
      lab,
      () => 'the overlay is broken',
      90,
      async () => (await silentPairs(lab, await statuses(lab))).length === 0 || undefined,
    )
    await lab.exec('h3', ['ip', 'address', 'delete', address, 'dev', 'eth0'])
    await muster(lab, ...applying(config.replaceAll('192.0.2.', '192.168.7.')))
    await expect
      .poll(() => addressOn(lab, 'h2'), { timeout: 60_000 * timeFactor })
      .toBe(address.replace('192.0.2.', '192.168.7.').replace('/32', ''))
    await allWell(lab)
    await eventually(
      lab,
      () => 'the overlay is broken',
      90,
      async () => (await silentPairs(lab, await statuses(lab))).length === 0 || undefined,
    )
  })
})

it.skipIf(isSkipped)(
  `of five hosts, the two with slow disks become workers, and a failing disk is named${skipNote}`,
  async () => {
    await withLab(
      { name: 'disks', nodes: 5, config: labConfig('{expect: 5}'), startAgents: false },
      async (lab) => {
        const slow = ['h2', 'h5']
        const { root } = hostOf(lab.state, 'h1')
        const device = execFileSync('stat', ['--format=%Hd:%Ld', root], { encoding: 'utf8' }).trim()
        const smart = readFileSync('test/fixtures/smart-failing.json', 'utf8')
        write(lab, 'h1', {
          'sys/block/sda/size': '',
          'sys/dev/block/none': '',
          'usr/sbin/smartctl': `#!/bin/sh\n[ ! -e ${root}/broken ] || cat <<'END'\n${smart}END`,
        })
        symlinkSync(join(root, 'sys/block/sda'), join(root, 'sys/dev/block', device))
        // The kernel holds each of their syncs for 40 ms.
        const delay = [
          'strace',
          '-D',
          '-f',
          '--seccomp-bpf',
          '-o/dev/null',
          '-etrace=fsync,fdatasync',
          '-einject=fsync,fdatasync:delay_enter=40ms',
        ]
        for (const { name, root: own } of lab.hosts) {
          const agent = [
            ...lab.state.program,
            'agent',
            '--root',
            own,
            '--services',
            'process',
            '--k3s',
            lab.state.k3s,
          ]
          await (slow.includes(name) ? lab.spawn(name, [...delay, ...agent]) : lab.start(name))
        }
        const said = await until(
          lab,
          'a cluster',
          180,
          (now) => now.size === 5 && [...now.values()].every(isReady),
        )
        expect(hostsOf(said, 'worker'), await muster(lab, 'get', 'machines')).toEqual(slow)
        expect(await muster(lab, 'plan', 'explain', 'h2')).toContain('Its disk is slow')
        expect(existsSync(join(root, 'var/lib/muster/.muster-probe'))).toBe(false)

        write(lab, 'h1', { broken: '' })
        await lab.restart('h1')
        await until(lab, 'h1 says so', 60, (now) => reasonOf(now, 'h1', 'DiskHealthy') === 'Failing')
        expect(await muster(lab, 'why')).toMatch(/\/dev\/sda .* is failing.*muster node leave/)
        await expect
          .poll(async () => (await machines(lab)).map(({ disk }) => disk))
          .toEqual(['failing', 'slow', 'fast', 'fast', 'slow'])
      },
    )
  },
)

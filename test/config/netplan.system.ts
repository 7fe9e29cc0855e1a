// Holds the translation of a drive's network against the real netplan and the real cloud-init.
import { spawnSync } from 'node:child_process'
import { existsSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import fc from 'fast-check'
import { expect, it } from 'vitest'
import { parse, stringify } from 'yaml'
import { readSeed } from '../../src/config/index.ts'
import { scratchDirectory } from '../../src/system/disposable.ts'
import { askCloudInit } from '../support/cloud-init.ts'
import { networkData, version1, version2 } from '../support/network-configs.ts'
import { effectOf } from '../support/networkd-effect.ts'
import { provideUnpacked } from '../support/tools.ts'

const numRuns = process.env['MUSTER_TEST_EXHAUSTIVE'] === '1' ? 1_000 : 60

/** Undefined if netplan refuses the file. */
function byNetplan(text: string): string[] | undefined {
  using root = scratchDirectory(join(tmpdir(), 'muster-netplan-'))
  mkdirSync(join(root.path, 'etc/netplan'), { recursive: true })
  writeFileSync(join(root.path, 'etc/netplan/50.yaml'), text, { mode: 0o600 })
  // Without a PATH, it cannot tell this machine's udev to reload.
  const options = { env: { PATH: root.path } }
  if (spawnSync('/usr/libexec/netplan/generate', ['--root-dir', root.path], options).status !== 0)
    return undefined
  const directory = join(root.path, 'run/systemd/network')
  const names = existsSync(directory) ? readdirSync(directory).filter((name) => !name.endsWith('.link')) : []
  return effectOf(
    names.map((name) => [name.replace('10-netplan-', ''), readFileSync(join(directory, name), 'utf8')]),
  )
}

function byMuster(text: string, path = 'network-config', label = 'cidata') {
  const { sources, leftOut, notes } = readSeed(label, (name) => (name === path ? { text } : undefined), [
    '0',
    '1',
    '2',
  ])
  const files: { path: string; content: string }[] = parse(sources[0]?.text ?? '{}').write_files ?? []
  return {
    leftOut,
    notes,
    effect: effectOf(files.map((file) => [file.path.replace(/.*000-/, ''), file.content])),
  }
}

/** Takes out the differences that the guide to virtual machines lists, and no others. */
function expectSame(text: string, ours: ReturnType<typeof byMuster>, theirs: readonly string[]): void {
  const given = parse(text).network ?? parse(text)
  const links = { ...given.ethernets, ...given.bonds, ...given.bridges, ...given.vlans }
  const shared = (line: string): string[] => {
    const link = links[line.split(' ')[0]!]
    const isDefault = (key: string): boolean => link[key] === undefined
    const isDropped =
      /Link.RequiredForOnline|Link.OptionalAddresses|LLMNR=no|Match.(Type=ether|Kind=!\*|Path=)|Domains=/.test(
        line,
      ) ||
      /RouteMetric=10\d\d?$/.test(line) ||
      (line.includes('Match.Name=') && (/=eth[\d*]$/.test(line) || link.match?.macaddress !== undefined)) ||
      (line.endsWith('ClientIdentifier=mac') && isDefault('dhcp-identifier')) ||
      (line.endsWith('LinkLocalAddressing=yes') && isDefault('link-local') && !link.addresses?.length)
    if (isDropped) return []
    const named = line.replace(`Match.Name=${link['set-name']}`, `Match.Name=${link.match?.name}`)
    const ranked = named.replace(/ Route.Metric=(\d|90\d)\b/, '')
    // muster may add the flag to a real gateway, but never leaves it out.
    const mayAdd = /Gateway=[0.:]*[1-9a-f]/.test(ranked)
    return [mayAdd ? ranked.replace(' Route.GatewayOnLink=yes', '') : ranked]
  }
  const comparable = (lines: readonly string[]): string[] => [...new Set(lines.flatMap(shared))].toSorted()
  const onLink = (lines: readonly string[]): string[] =>
    comparable(lines.filter((line) => line.includes('OnLink')))
  expect(ours.leftOut).toEqual([])
  expect(comparable(ours.effect), text).toEqual(comparable(theirs))
  expect(onLink(ours.effect), text).toEqual(expect.arrayContaining(onLink(theirs)))
  if (theirs.some((line) => /Domains=(?!no)/.test(line)))
    expect(ours.notes.join()).toMatch(/search|use-domains/)
}

it('version 2 has the effect that it has with netplan', () => {
  fc.assert(
    fc.property(version2, (network) => {
      const text = stringify({ network })
      const theirs = byNetplan(text)
      fc.pre(theirs !== undefined)
      expectSame(text, byMuster(text), theirs)
    }),
    { numRuns, maxSkipsPerRun: 3, endOnFailure: true },
  )
})

it.each([
  ['version1', version1, 'network-config', 'cidata'],
  ['network_data', networkData, 'openstack/latest/network_data.json', 'config-2'],
] as const)('%s has the effect that it has with cloud-init', async (format, arbitrary, path, label) => {
  const inputs = fc.sample(arbitrary, numRuns / 2)
  for (const [at, text] of (await askCloudInit<string>(format, inputs)).entries()) {
    const [input, theirs] = [JSON.stringify(inputs[at]), byNetplan(text)]
    expect(theirs, text).toBeDefined()
    expectSame(`# ${input}\n${text}`, byMuster(input, path, label), theirs!)
  }
})

it("each of netplan's examples has the same effect, or is refused by a key that it has", async () => {
  const directory = join(await provideUnpacked('netplan.io'), 'usr/share/doc/netplan/examples')
  const texts = readdirSync(directory)
    .map((name) => readFileSync(join(directory, name), 'utf8'))
    // cloud-init demands what netplan does not.
    .map((text) =>
      text.includes('version:') ? text : stringify({ network: { version: 2, ...parse(text).network } }),
    )
  const followed = texts.filter((text) => {
    const [ours, theirs] = [byMuster(text), byNetplan(text)]
    if (theirs === undefined || text.includes('renderer: NetworkManager')) return false
    const key = /([\w-]+)("? is not supported$|: expected )/.exec(ours.leftOut.join())?.[1]
    if (key === undefined) expectSame(text, ours, theirs)
    else expect(text).toContain(`${key}:`)
    return key === undefined
  })
  expect(followed.length).toBeGreaterThanOrEqual(15)
})

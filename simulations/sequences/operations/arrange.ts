import { writeFileSync } from 'node:fs'
import { demand, plus } from '../beliefs.ts'
import { secretsIn } from '../observe.ts'
import type { Command, Owner } from '../owner.ts'
import type { Sequence } from '../sequence.ts'
import type { Machine } from '../site/machine.ts'

// What several operations need before their command.

export function siteFile(
  token: string,
  { voucher = '', backup = '', directory = '/mnt/share' } = {},
): string {
  return `#cloud-config
muster:
  token: ${token}
  ${voucher ? `voucher: ${voucher}` : 'admission: open'}${directory && `\n  backup: { directory: ${directory}${backup} }`}
  timers: { probe_interval: 2s, dead_after: 12s, promote_after: 1s, boot_grace: 5s }
install: { bind_mounts: [/mnt/share] }
write_files:
  - path: /var/lib/rancher/k3s/server/manifests/shop.yaml
    content: '{ apiVersion: v1, kind: ConfigMap, metadata: { name: edition-0, namespace: default } }'
`
}

export function save(path: string, text: string): string {
  writeFileSync(path, text, { mode: 0o600 })
  return path
}

export async function bootstrap(
  owner: Owner,
  { nodes, hasVoucher = false, hasFolder = false, days, offsite }: Sequence,
): Promise<void> {
  const token = await owner.must(`token new --expect ${nodes} --operator-key first.key`)
  await owner.keepKey('first.key')
  const line = `voucher new --machines 50 --token-file ${save('site.token', token)} --operator-key first.key`
  const file = siteFile(token, {
    voucher: hasVoucher ? await owner.must(line) : '',
    backup: days ? ', keep_releases: 7' : '',
    ...(offsite && { directory: offsite === 'nowhere' ? '' : '/var/lib/rancher' }),
  })
  if (hasFolder) await adopt(owner, file, 'first.key')
  const members = idsOf(await installAll(owner, file, nodes))
  await owner.expect([
    { members, keys: ['first.key'], token: secretsIn(token)[0]!, admission: hasVoucher ? 'voucher' : 'open' },
  ])
}

/** From here on, the owner works in a new site folder. */
export async function adopt(owner: Owner, file: string, key: string): Promise<void> {
  const folder = `folder${owner.next()}`
  await owner.must(`init ${folder} --config ${save('adopted.yaml', file)} --operator-key ${key}`)
  owner.site.folder = folder
}

export async function installAll(owner: Owner, file: string, count: number): Promise<Machine[]> {
  owner.firstFile = owner.file = file
  const machines = await Promise.all(Array.from({ length: count }, () => owner.site.install(file)))
  owner.firstNodes = idsOf(machines)
  return machines
}

export function idsOf(machines: readonly Machine[]): readonly string[] {
  return plus(machines.map(({ id }) => id))
}

/** The token for a new ISO, and the key that machines with it trust. */
export async function currentToken(owner: Owner): Promise<{ token: string; key: string; on: Machine }> {
  const on = owner.pick(owner.nodes)
  const { tokenKey = '' } = await on.get('GET /v1/access')
  return { token: (await on.get('GET /v1/token')).token, key: owner.keyFiles.get(tokenKey)!, on }
}

export async function admitting(owner: Owner, { id }: Machine): Promise<Command> {
  const { key, on } = await currentToken(owner)
  await owner.site.quietFor(2_000)
  return {
    line: `node admit ${id} --operator-key ${key}`,
    on,
    change: { members: plus(owner.beliefs.members, id) },
  }
}

/** A running machine with the valid token becomes a member. */
export async function letIn(owner: Owner, machine: Machine): Promise<void> {
  const { admission, members } = owner.beliefs
  if (admission === 'open') await owner.expect([{ members: plus(members, machine.id) }])
  else await owner.run(await admitting(owner, machine))
}

/** Adds machines until there is a node that fits, and returns one. */
export async function nodeThat(owner: Owner, fits: (node: Machine) => boolean): Promise<Machine> {
  while (!owner.nodes.some(fits)) {
    demand(owner.nodes.length < 6, 'finishes', 'new machines do not get the roles that the site lacks')
    await letIn(owner, await owner.site.install(siteFile((await currentToken(owner)).token)))
  }
  return owner.pick(owner.nodes.filter(fits))
}

export function serversOf({ nodes }: Owner): readonly Machine[] {
  return nodes.filter(({ isServer }) => isServer)
}

/** A node without which the others keep their quorum. */
export function dispensable(owner: Owner): Promise<Machine> {
  return nodeThat(owner, ({ isServer }) => !isServer || serversOf(owner).length >= 3)
}

export function otherThan(owner: Owner, node: Machine): Machine {
  return owner.pick(owner.nodes.filter((other) => other !== node))
}

export async function addingKey(owner: Owner): Promise<Command> {
  const file = `k${owner.next()}.key`
  await owner.must(`key new ${file}`)
  await owner.keepKey(file)
  return { line: `operator add ${file} ${owner.signed}`, change: { keys: plus(owner.beliefs.keys, file) } }
}

export function switchOff(owner: Owner, ...machines: readonly Machine[]): void {
  for (const machine of machines) {
    owner.site.tell(`${machine.name} is switched off`)
    machine.powerOff()
  }
}

export function untilMissed(owner: Owner, on: Machine, gone: readonly Machine[]): Promise<void> {
  return owner.until(async () => {
    const { items } = await on.get('GET /v1/members')
    const heard = items.filter(({ liveness }) => liveness === 'alive' || liveness === 'suspect')
    demand(
      !heard.some(({ nodeId }) => idsOf(gone).includes(nodeId)),
      'finishes',
      'a lost node counts as alive',
    )
  })
}

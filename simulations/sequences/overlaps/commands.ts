import { nodeIdOf } from '../../../src/core/identity/peer-id.ts'
import { save } from '../operations/arrange.ts'
import type { Owner } from '../owner.ts'
import type { Overlap } from '../sequence.ts'
import { writeRelease } from '../site/apps.ts'
import { repository } from '../site/images.ts'
import type { Machine } from '../site/machine.ts'

/** The machines of an overlap. */
export interface Cast {
  /** It stays to the end. */
  readonly keeper: Machine
  /** It may leave, be reset, or be banned. */
  readonly spare: Machine
  /** One of the two has the volumes at first, and this is the other. */
  readonly away: Machine
}

export interface Typed {
  readonly line: string
  readonly on: Machine
}

export const signed = '--operator-key first.key'
const unattended = `--yes --timeout 2m ${signed}`
const stranger = nodeIdOf(new Uint8Array(32).fill(1))

/** Arranges what a command needs, so that it can start at any moment. */
export async function prepare(
  owner: Owner,
  name: string,
  { keeper, spare, away }: Cast,
  { first, phase }: Overlap,
): Promise<Typed> {
  const ending = phase === 'rolling-back' ? '-broken' : ''
  const count = owner.next()
  const before = (line: string): Promise<string> => owner.must(line, keeper)
  const applying = async (version = `1.${owner.next()}.0${ending}`): Promise<string> =>
    `app apply ${await writeRelease(`shop-${version}.app`, version)} ${signed}`
  const anywhere = (line: string): Typed => ({ line, on: owner.pick([keeper, spare]) })
  const onKeeper = (line: string): Typed => ({ line, on: keeper })
  switch (name) {
    case 'volume backup':
    case 'volume verify':
    case 'netboot close':
      return anywhere(name)
    case 'volume move':
    case 'volume move --cancel':
      return anywhere(`${name} shop/db --to ${away.name} --yes ${signed}`)
    case 'volume restore':
      return anywhere(`${name} shop/db shop/log --yes ${signed}`)
    case 'volume discard':
      return anywhere(`${name} shop/db --yes ${signed}`)
    case 'leave':
      return { line: 'node leave --timeout 2m', on: spare }
    case 'reset':
      return { line: `machine reset --level ${owner.choose('level', ['data', 'factory'])}`, on: spare }
    case 'ban':
    case 'remove':
      return onKeeper(`node ${name} ${spare.id} ${signed}`)
    case 'backup':
      return anywhere(`backup b${count}.age`)
    case 'restore':
      await before(`backup b${count}.age`)
      return onKeeper(`restore b${count}.age ${unattended}`)
    case 'recover':
      return onKeeper(
        `recover --lost ${owner.nodes.flatMap((one) => (one === keeper ? [] : one.id)).join()} ${unattended}`,
      )
    case 'rekey':
      return onKeeper(`rekey ${unattended}`)
    case 'heal':
      return onKeeper(`heal --keep ${keeper.id} --drop ${spare.id} ${unattended}`)
    case 'upgrade':
      return anywhere(`rollout start --image ${repository}:1.${count}.0 --no-wait ${signed}`)
    case 'config apply':
      save('site.yaml', owner.file.replace('edition-0', 'edition-1'))
      return anywhere(`config apply --file site.yaml --no-wait ${signed}`)
    case 'app apply':
      if (ending !== '') await before(await applying(`1.${owner.next()}.0`))
      return onKeeper(await applying())
    case 'app rollback':
    case 'app remove':
      await before(await applying('0.1.0'))
      if (name === 'app rollback') await before(await applying('0.2.0'))
      return onKeeper(`${name} shop ${signed}`)
    case 'operator add':
    case 'operator remove':
      await owner.must('key new second.key')
      if (name === 'operator remove') await before(`operator add second.key ${signed}`)
      return anywhere(`${name} second.key ${signed}`)
    case 'admit':
    case 'unblock':
      if (name === 'unblock') await before(`node ban ${stranger} ${signed}`)
      return anywhere(`node ${name} ${stranger} ${signed}`)
    case 'rollout pause':
    case 'rollout resume':
    case 'rollout abort':
      if (first !== 'upgrade')
        await before(
          `rollout start --image ${repository}:1.${count}.0 --window 20:00-22:00 --no-wait ${signed}`,
        )
      return anywhere(`${name} ${name === 'rollout resume' ? '--window always' : ''} ${signed}`)
    case 'admission':
      return anywhere(`admission approve ${signed}`)
    case 'voucher new':
    case 'netboot open':
      return anywhere(`${name} --machines 1 ${signed}`)
    case 'start':
      return anywhere(`start --without ${spare.id} ${signed}`)
    case 'spec set':
      return anywhere(`spec set k3s.tlsSan=[api.example.com] ${signed}`)
    case 'spec apply': {
      const { spec } = await keeper.get('GET /v1/spec')
      save('spec.json', JSON.stringify({ ...spec, timers: { ...spec.timers, settleMs: 1_000 } }))
      return anywhere(`spec apply spec.json ${signed}`)
    }
    default:
      return anywhere(`${name} ${signed}`)
  }
}

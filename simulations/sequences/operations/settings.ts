import { digestOf } from '../../../src/os/site-config/site-config.ts'
import { type Change, demand, plus, unknown } from '../beliefs.ts'
import type { Command, Owner } from '../owner.ts'
import { runs } from '../promises.ts'
import { repository } from '../site/images.ts'
import { idsOf, save } from './arrange.ts'

const laterWindow = '--window 20:00-22:00'
/** The same hours in UTC, as a weekly window. */
const laterInZone = '--window Mon-Sun,05:00-07:00,Asia/Tokyo'

/** The nodes that do not run the release of this kind. */
async function lacking({ nodes, beliefs }: Owner, kind: 'image' | 'config'): Promise<readonly string[]> {
  const found = await Promise.all(nodes.map((node) => runs(node, { [kind]: beliefs[kind] })))
  return idsOf(nodes.filter((_, at) => !found[at]))
}

/**
 * Starts a rollout with some flags. What holds back an unfinished release of the other kind stays. Otherwise, the owner
 * relies only on the flags.
 */
export async function rollingOut(owner: Owner, start: string, release: Change): Promise<Command> {
  const { without } = owner.beliefs
  const behind = await lacking(owner, 'image' in release ? 'config' : 'image')
  const isJoining = behind.some((id) => !without.includes(id))
  const keepsExcluded = isJoining || without.every((id) => behind.includes(id))
  const hasWindow = owner.choose('hasWindow', [true, false])
  const workers = owner.nodes.filter(({ isServer }) => !isServer)
  const excluded = owner.choose('isWorkerExcluded', [true, false]) ? idsOf(workers).slice(0, 1) : []
  return {
    line: `${start} ${hasWindow ? laterWindow : ''} ${excluded.map((id) => `--without ${id}`).join(' ')} --no-wait ${owner.signed}`,
    change: {
      ...release,
      ...(!isJoining && { isPaused: unknown, hasWindow: unknown }),
      ...(hasWindow && { hasWindow }),
      without: keepsExcluded ? plus(without, ...excluded) : unknown,
    },
  }
}

function upgrading(owner: Owner, followsChannel: boolean): Promise<Command> {
  const image = `1.${owner.next()}.0`
  if (followsChannel) owner.site.registry.stable = image
  const source = followsChannel ? 'stable --follow --poll-interval 10s' : image
  return rollingOut(owner, `rollout start --image ${repository}:${source}`, {
    image,
    followsChannel,
    isDelegated: false,
  })
}

async function needRollout(owner: Owner): Promise<void> {
  if (owner.beliefs.image === '' && owner.beliefs.config === '')
    await owner.run(await upgrading(owner, false))
}

export const settings = {
  async 'spec set'(owner: Owner) {
    const name = `api${owner.next()}.example.com`
    await owner.attempt({ line: `spec set k3s.tlsSan=[${name}] ${owner.signed}`, change: { tlsSan: [name] } })
  },

  async 'spec apply'(owner: Owner) {
    const { spec } = await owner.pick(owner.nodes).get('GET /v1/spec')
    const settleMs = 1_000 * owner.next()
    const path = save('spec.json', JSON.stringify({ ...spec, timers: { ...spec.timers, settleMs } }))
    await owner.attempt({ line: `spec apply ${path} ${owner.signed}`, change: { settleMs } })
  },

  async 'config apply'(owner: Owner) {
    // The owner's file keeps the token of the first day.
    const edition = owner.next()
    const isComment = owner.choose('edit', ['manifest', 'comment']) === 'comment'
    owner.file = isComment
      ? `${owner.file}\n# Note ${edition}\n`
      : owner.file.replace(/edition-\d+/, `edition-${edition}`)
    const start = `config apply --file ${save('site.yaml', owner.file)}`
    await owner.attempt(await rollingOut(owner, start, { config: digestOf(owner.file) }))
  },

  upgrade: async (owner: Owner) => owner.attempt(await upgrading(owner, false)),

  async 'upgrade, following a channel'(owner: Owner) {
    // Otherwise the site could take the new image from the channel, whatever becomes of the command.
    if (owner.beliefs.followsChannel) await owner.run(await upgrading(owner, false))
    await owner.attempt(await upgrading(owner, true))
  },

  async 'rollout pause'(owner: Owner) {
    await needRollout(owner)
    await owner.attempt({ line: `rollout pause ${owner.signed}`, change: { isPaused: true } })
  },

  async 'rollout resume'(owner: Owner) {
    await needRollout(owner)
    const window = owner.choose('window', ['kept', 'always', 'later'])
    await owner.attempt({
      line: `rollout resume ${{ kept: '', always: '--window always', later: laterInZone }[window]} ${owner.signed}`,
      change: {
        isPaused: false,
        ...(window !== 'kept' && { hasWindow: window === 'later' }),
        ...(owner.beliefs.followsChannel && { image: owner.site.registry.stable }),
      },
    })
  },

  async 'rollout abort'(owner: Owner) {
    await needRollout(owner)
    // What every node runs may stay, for machines that join later.
    const image = (await lacking(owner, 'image')).length === 0 ? unknown : ''
    const config = (await lacking(owner, 'config')).length === 0 ? unknown : ''
    const change: Change = {
      image,
      config,
      isPaused: false,
      without: [],
      followsChannel: false,
      isDelegated: false,
    }
    await owner.attempt({ line: `rollout abort ${owner.signed}`, change })
  },

  async 'tag moves'(owner: Owner) {
    if (!owner.beliefs.followsChannel) await owner.run(await upgrading(owner, true))
    const image = (owner.site.registry.stable = `1.${owner.next()}.0`)
    owner.site.tell(`image ${image} is pushed`)
    await owner.site.quietFor(15_000)
    await owner.expect([owner.beliefs.isPaused ? {} : { image }])
    if (!owner.beliefs.hasWindow || !owner.choose('movesBack', [true, false])) return
    const { site } = owner
    site.registry.stable = '1.0.0'
    site.tell('the tag moves back')
    await site.quietFor(15_000)
    const versions = (): string => owner.nodes.map(({ slots }) => slots.running).join()
    const before = versions()
    await owner.must(`rollout resume --window always ${owner.signed}`, owner.pick(owner.nodes))
    await site.quietFor(15_000)
    demand(versions() === before, 'held', 'a node has booted an image that was withdrawn')
    site.registry.stable = image
    site.tell('the tag moves forward again')
    await owner.expect([{ image, hasWindow: false, isPaused: false }])
  },
}

import { digestOf } from '../../../src/os/site-config/site-config.ts'
import { demand, unknown } from '../beliefs.ts'
import type { Owner } from '../owner.ts'
import { repository } from '../site/images.ts'
import { save } from './arrange.ts'
import { rollingOut } from './settings.ts'

function untilShown(owner: Owner, ...reasons: readonly string[]): Promise<void> {
  const api = owner.site.rolloutApi
  return owner.until(() =>
    demand(reasons.includes(api.reason ?? ''), 'finishes', `the Rollout object says ${api.reason}`),
  )
}

/** Ends a pause and a window, so that what follows can be waited for. */
async function letReboot(owner: Owner): Promise<void> {
  const { isPaused, hasWindow, followsChannel, isDelegated, image, config, without, members } = owner.beliefs
  const included = without.filter((id) => members.includes(id))
  if (
    (!isPaused && !hasWindow && included.length === 0) ||
    (image + config === '' && !followsChannel && !isDelegated)
  )
    return
  await owner.run({
    line: `rollout resume --window always ${included.map((id) => `--include ${id}`).join(' ')} ${owner.signed}`,
    change: {
      isPaused: false,
      hasWindow: false,
      without: unknown,
      ...(followsChannel && { image: owner.site.registry.stable }),
    },
  })
}

/** The last node runs the new image some seconds before the rollout ends, and until then a restart is refused. */
function untilRolledOut(owner: Owner): Promise<void> {
  return owner.until(async () => {
    for (const node of owner.nodes) {
      const { state, message } = await node.get('GET /v1/rollout')
      demand(state !== 'going', 'finishes', message)
    }
  })
}

function rebootsOf({ nodes }: Owner): readonly number[] {
  return nodes.map(({ rolloutRebootCount }) => rolloutRebootCount)
}

export const fromKubernetes = {
  /** One node is held, so a repeated command finds its restart unfinished. */
  async 'rollout restart'(owner: Owner) {
    await letReboot(owner)
    await untilRolledOut(owner)
    const { site } = owner
    const api = site.rolloutApi
    const held = owner.pick(owner.nodes)
    const [before, heldBefore] = [rebootsOf(owner), held.rolloutRebootCount]
    const { serial, items } = await held.get('GET /v1/rollout')
    api.holds.set(items.find(({ self }) => self)!.name, 'a migration')
    await owner.attempt({ line: `rollout restart --no-wait ${owner.signed}`, change: { hasWindow: unknown } })
    const { applied } = await owner.until(() => held.get('GET /v1/rollout'))
    if (applied === serial) return api.holds.clear()
    const until = (wanted: string): Promise<void> =>
      owner.until(async () => {
        const { reason, message } = await held.get('GET /v1/rollout')
        demand(reason === wanted, 'finishes', message)
      })
    await until('Held')
    api.isDown = true
    if (owner.choose('losesPower', [true, false])) await site.cutPower()
    await site.quietFor(10_000)
    await until('Held')
    api.isDown = false
    demand(held.rolloutRebootCount === heldBefore, 'held', `${held.name} rebooted despite its annotation`)
    if (owner.choose('isOverridden', [true, false]))
      await owner.must(`rollout resume --ignore-holds ${owner.signed}`, held)
    else api.holds.clear()
    await until('Done')
    api.holds.clear()
    await owner.expect([{}])
    const more = rebootsOf(owner).map((count, at) => count - before[at]!)
    demand(
      more.every((count) => count === 1),
      'finishes',
      `the nodes rebooted ${more.join(', ')} times`,
    )
  },

  async 'rollout delegate'(owner: Owner) {
    const { site } = owner
    const api = site.rolloutApi
    const choose = (version: string, suspend = false): void => {
      site.tell(`the Rollout object names ${version}${suspend ? ', suspended' : ''}`)
      api.apply({ image: `${repository.slice('oci:'.length)}:${version}`, suspend })
    }
    api.secret = ''
    if (!owner.beliefs.isDelegated) api.apply({})
    const line = `rollout delegate --repository ${repository} ${owner.signed}`
    if (!(await owner.attempt({ line, change: { isDelegated: true, followsChannel: false } }))) return
    if (owner.beliefs.isPaused) await letReboot(owner)
    const image = `1.${owner.next()}.0`
    if (owner.choose('isSuspended', [true, false])) {
      choose(image, true)
      await untilShown(owner, 'Suspended')
      await owner.expect([{}])
    }
    choose(image)
    await owner.expect([{ image }])
    await untilShown(owner, owner.beliefs.hasWindow ? 'Window' : 'Succeeded')
    if (!owner.beliefs.hasWindow) return
    const before = rebootsOf(owner).join()
    const revert = owner.choose('revert', [
      'to an older image',
      'and deletion',
      'to no image',
      'during a power cut',
    ])
    if (revert === 'during a power cut') {
      api.isDown = true
      await site.cutPower()
      await site.quietFor(10_000)
    }
    if (revert === 'to no image') api.apply({})
    else choose('1.0.0')
    if (!api.isDown) await untilShown(owner, revert === 'to no image' ? 'Window' : 'ImageOlder')
    if (revert === 'and deletion') api.object = null
    await owner.must(`rollout resume --window always ${owner.signed}`, owner.pick(owner.nodes))
    await site.quietFor(20_000)
    demand(rebootsOf(owner).join() === before, 'held', 'a node has booted an image that Git has reverted')
    api.isDown = false
    choose(image)
    await owner.expect([{ hasWindow: false }])
  },

  async 'config apply, through Git'(owner: Owner) {
    const api = owner.site.rolloutApi
    owner.file = owner.file.replace(/edition-\d+/, `edition-${owner.next()}`)
    const start = `config apply --export - --file ${save('site.yaml', owner.file)}`
    const { line, change } = await rollingOut(owner, start, { config: digestOf(owner.file) })
    const [earlier, secret] = [api.secret, await owner.must(line, owner.pick(owner.nodes))]
    await owner.expect([{}])
    api.secret = secret
    if (owner.step.losesPower === true) await owner.site.cutPower()
    await owner.expect([change])
    if (earlier === '') return
    owner.site.tell('Git reverts to the earlier request')
    api.secret = earlier
    await untilShown(owner, 'RequestStale', 'RequestRefused', 'NotDelegated')
    await owner.expect([{}])
  },
}

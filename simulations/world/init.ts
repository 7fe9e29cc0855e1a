import { birthDigest } from '../../src/core/identity/birth.ts'
import { nextBoot } from '../../src/core/identity/boot.ts'
import { announce, levelMax } from '../../src/core/model/level.ts'
import type { NodeInit } from '../../src/core/node.ts'
import { seedBytes } from '../kernel/streams.ts'
import type { Plan } from '../plan/plan.ts'
import { previousCore } from '../releases/versions.ts'
import type { Document } from './disk.ts'
import { factsOf, hardwareOf, networkId } from './hardware.ts'
import type { Machine } from './machine.ts'
import { overlayKeyOf } from './overlay.ts'
import { specOf, unlikenessOf } from './wishes.ts'

/** What the core of a machine starts from: its disk, its hardware and its configuration. */
export function initOf(
  machine: Machine,
  { identity, values, chain }: Document,
  site: Pick<NodeInit, 'bootstrap' | 'quarantine' | 'pass' | 'clock'> & { readonly plan: Plan },
): NodeInit {
  const { plan, ...configured } = site
  const { index, board, boots, release } = machine
  const entropy = seedBytes(plan.seed, `node/${index}/${boots}`)
  const previous = values.boot as { counter: number; nonce: string } | undefined
  return {
    ...configured,
    operatorKey: machine.token.operatorKey,
    secrets: machine.secrets,
    admission: machine.token.admission,
    self: identity.id,
    crypto: identity.crypto,
    networkId,
    prefix6: 'fd00:1:2:3::/64',
    bootstrapDelayMs: 0,
    spec: specOf(plan, index),
    facts: factsOf(
      index,
      unlikenessOf(plan, index),
      release === 'current'
        ? announce('0', levelMax)
        : announce(previousCore.version, plan.level ?? previousCore.level),
    ),
    isWitness: unlikenessOf(plan, index)?.witness === true,
    mayStretch: unlikenessOf(plan, index)?.stretch === true,
    birth: birthDigest(hardwareOf(index, board), identity.crypto),
    boot: nextBoot(previous, Buffer.from(entropy.slice(0, 16)).toString('hex')),
    entropy,
    stored: { values, chain },
    overlay: { device: 'muster0', mtu: 1_400, port: 7_947, publicKey: overlayKeyOf(machine) },
    now: machine.localNow(),
  }
}

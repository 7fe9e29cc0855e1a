import { createHash } from 'node:crypto'
import { Random } from '../../../src/core/model/random.ts'

// What an operator does in one life, as data that depends only on the size of the site and the seed.

/** Each life has all commands of one row, by its seed: so any three seeds in a row cover every command. */
const rows = [
  ['config apply', 'token rotate', 'add', 'power cut of all'],
  ['ban', 'admit', 'spec set', 'power cut of one'],
  ['upgrade', 'leave', 'remove'],
] as const

/** It also has one of these, anywhere among the others. */
const disasters = ['recover', 'restore', 'rekey'] as const

export type LifeCommand = (typeof rows)[number][number] | (typeof disasters)[number]

export const lifeCommands: readonly LifeCommand[] = [...rows.flat(), ...disasters]

/** A site and what happens to it. */
export interface LifeScript {
  readonly nodes: number
  readonly servers: number
  readonly admission: 'open' | 'voucher'
  /** Whether hosts boot an image; otherwise they run the agent alone, as with the Debian package. */
  readonly hasImages: boolean
  /** Whether the site sets `api_from: [members]`. */
  readonly isApiClosed: boolean
  readonly steps: readonly LifeCommand[]
}

/** Random numbers for one purpose of a life. */
export function randomOf(purpose: string, nodes: number, seed: number): Random {
  return new Random(createHash('sha256').update(`${purpose} ${nodes} ${seed}`).digest())
}

/** @param extra how many commands are drawn beside those of the seed's row */
export function lifeScript(nodes: number, seed: number, extra: number): LifeScript {
  const random = randomOf('script', nodes, seed)
  const servers = nodes < 3 ? 1 : 3
  const drawn = Array.from({ length: extra }, () => random.sample<LifeCommand>(rows.flat(), 1)).flat()
  const ordinary = random.sample([...rows[seed % rows.length]!, ...drawn], Number.POSITIVE_INFINITY)
  const at = randomOf('disaster', nodes, seed).below(ordinary.length + 1)
  const steps: LifeCommand[] = []
  let members = nodes
  for (const command of ordinary.toSpliced(at, 0, disasters[seed % disasters.length]!)) {
    for (; members < membersNeeded(command, servers); members++) steps.push('add')
    steps.push(command)
    if (command === 'add' || command === 'admit') members++
    if (command === 'ban' || command === 'leave' || command === 'remove') members--
  }
  const [isOpen, hasImages, isApiClosed] = [
    random.below(2) === 0,
    random.below(2) === 0,
    random.below(2) === 0,
  ]
  return {
    nodes,
    servers,
    admission: isOpen && !steps.includes('admit') ? 'open' : 'voucher',
    hasImages: hasImages || steps.includes('upgrade'),
    isApiClosed,
    steps,
  }
}

/** The fewest members with which the manual allows a command. One server of three is banned or removed without a spare. */
function membersNeeded(command: LifeCommand, servers: number): number {
  if (command === 'leave') return servers + 1
  if (command === 'ban' || command === 'remove' || command === 'recover') return Math.max(2, servers)
  return ['config apply', 'upgrade', 'restore', 'rekey'].includes(command) ? servers : 1
}

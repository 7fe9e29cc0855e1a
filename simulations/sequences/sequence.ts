import type { OperationName } from './operations/names.ts'

/** The request that reaches the node, but whose response is lost. Counted from 1. */
export interface Cut {
  readonly of: 'requests' | 'writes'
  readonly at: number
}

/** What goes wrong with one command. */
export interface Mishaps {
  readonly cut?: Cut
  /** The whole site loses power as the command ends. */
  readonly losesPower?: boolean
  /** The owner runs it again immediately. */
  readonly isRepeated?: boolean
  /** Whose data partition is full meanwhile, or the state partition of the node that takes the command. */
  readonly full?: 'every node' | 'one node' | 'workers' | 'state'
  /** The state partition of the node that takes the command is read-only meanwhile. */
  readonly isReadOnly?: boolean
  /** That node's cable was pulled a moment ago. */
  readonly isCutOff?: boolean
  /** A colleague runs another command at the same moment. */
  readonly races?: boolean
}

export interface Step extends Mishaps {
  readonly run: OperationName
  /** Answers to the operation's calls of `choose`. The seed gives all others. */
  readonly choices?: Readonly<Record<string, string | number | boolean>>
}

/** The second command starts in a phase of the first. */
export interface Overlap extends Pick<Step, 'choices'> {
  readonly first: string
  readonly phase: string
  readonly second: string
}

/** A run depends on this alone. */
export interface Sequence {
  /** The flags of `npm run sequences` that repeat it. */
  readonly name: string
  readonly seed: number
  readonly nodes: number
  /** Whether the first day's file has a voucher. */
  readonly hasVoucher?: boolean
  /** The owner works in a site folder. */
  readonly hasFolder?: boolean
  /** The site runs a pod with volumes. */
  readonly hasShop?: boolean
  /** Where the off-site directory is. Default: on a share. */
  readonly offsite?: 'nowhere' | 'on each machine'
  readonly steps: readonly Step[]
  /** After the steps, a machine is destroyed while the site calls its data safe. */
  readonly losesDisk?: 'any' | 'of the volumes'
  /** Instead of steps. */
  readonly overlap?: Overlap
  /** Instead of steps: so many days of routine. */
  readonly days?: number
}

export interface Result {
  readonly name: string
  /** The belief that turned out wrong. */
  readonly violation?: { readonly belief: string; readonly text: string }
  readonly story: readonly string[]
  readonly cpuSeconds: number
}

import type { StageStep } from '../../config/index.ts'
import type { MachineFacts } from './machine.ts'

/** A step with its place in the configuration. */
export interface PlacedStep {
  /** `stages.boot.0`, with the step's name where it has one. */
  readonly where: string
  readonly step: StageStep
}

/** Steps in the order in which they run, and what is wrong with their `after`. */
export interface StepOrder {
  readonly steps: readonly PlacedStep[]
  readonly problems: readonly { readonly where: string; readonly message: string }[]
}

/** The steps of a stage: those of `NAME.before`, then of `NAME`, then of `NAME.after`, each ordered by `after`. */
export function stepsOf(stages: Readonly<Record<string, readonly StageStep[]>>, stage: string): StepOrder {
  const parts = [`${stage}.before`, stage, `${stage}.after`].map((name) =>
    orderSteps(place(stages[name] ?? [], name)),
  )
  return { steps: parts.flatMap(({ steps }) => steps), problems: parts.flatMap(({ problems }) => problems) }
}

function place(steps: readonly StageStep[], stage: string): readonly PlacedStep[] {
  return steps.map((step, index) => ({
    where: `stages.${stage}.${index}${step.name === undefined ? '' : ` (${step.name})`}`,
    step,
  }))
}

/**
 * Orders steps as in the file, except that a step waits for all steps that its `after` names. Unknown names, and steps
 * that wait for each other, are problems; such steps run in the order of the file.
 */
function orderSteps(steps: readonly PlacedStep[]): StepOrder {
  const problems: { where: string; message: string }[] = []
  const names = new Set(steps.map(({ step }) => step.name).filter((name) => name !== undefined))
  const waitsFor = new Map<PlacedStep, ReadonlySet<string>>()
  for (const placed of steps) {
    const wanted = (placed.step.after ?? []).map((each) =>
      nameOf(typeof each === 'string' ? each : (each.name ?? ''), names),
    )
    for (const name of wanted.filter((each) => !names.has(each))) {
      problems.push({
        where: placed.where,
        message: `runs after ${JSON.stringify(name)}, but no step in this stage has that name`,
      })
    }
    // If a step names itself, it means a step in another file with the same name. The order of the files applies.
    waitsFor.set(placed, new Set(wanted.filter((name) => names.has(name) && name !== placed.step.name)))
  }
  const ordered: PlacedStep[] = []
  let left = [...steps]
  while (left.length > 0) {
    const open = new Set(left.map(({ step }) => step.name))
    const next = left.find((placed) => [...waitsFor.get(placed)!].every((name) => !open.has(name)))
    if (next === undefined) {
      const list = left.map(({ where }) => where).join(', ')
      problems.push({ where: left[0]!.where, message: `these steps wait for each other: ${list}` })
      return { steps: [...ordered, ...left], problems }
    }
    ordered.push(next)
    left = left.filter((each) => each !== next)
  }
  return { steps: ordered, problems }
}

/** Removes the file, or its `name`, that Kairos puts before the name of a step: `/oem/01_first.yaml.First stage`. */
function nameOf(wanted: string, names: ReadonlySet<string>): string {
  const parts = wanted.split('.')
  const ends = parts.map((_, start) => parts.slice(start).join('.'))
  return ends.find((end) => names.has(end)) ?? wanted
}

/** The first condition of a step that is no pattern, so that the step never runs. */
export function badPattern(step: StageStep): string | undefined {
  const keys = ['only_os', 'only_os_version', 'only_arch', 'only_service_manager', 'node'] as const
  return keys.find((key) => step[key] !== undefined && matchesPattern(step[key], ['']) === undefined)
}

/** What the conditions of a step are compared with. */
export interface ConditionSituation {
  readonly facts: MachineFacts
  readonly exists: (path: string) => boolean
}

/**
 * Why a step is skipped; undefined if it runs. The caller checks `if` last, because it is a command. A step whose
 * pattern is no regular expression is skipped, and the reason says so.
 */
export function skipReason(step: StageStep, { facts, exists }: ConditionSituation): string | undefined {
  const node = step.node === facts.machineId ? undefined : step.node
  const patterns = [
    // Kairos compares it with a name such as `Debian GNU/Linux 12`, so upper and lower case count as equal.
    ['only_os', step.only_os === undefined ? undefined : `(?i)${step.only_os}`, facts.osIds],
    ['only_os_version', step.only_os_version, [facts.osVersion]],
    ['only_arch', step.only_arch, [facts.arch]],
    ['only_service_manager', step.only_service_manager, ['systemd']],
    ['node', node, [facts.hostname]],
  ] as const
  for (const [key, pattern, values] of patterns) {
    if (pattern === undefined) continue
    const matches = matchesPattern(pattern, values)
    if (matches === undefined) return `${key}: ${JSON.stringify(pattern)} is not a valid regular expression`
    if (!matches) return `${key} is ${JSON.stringify(pattern)}, but this machine has ${values.join(', ')}`
  }
  const { any, all, none } = step.if_files ?? {}
  if (any !== undefined && !any.some(exists)) return `none of ${any.join(', ')} exists`
  const missing = all?.find((path) => !exists(path))
  if (missing !== undefined) return `${missing} does not exist`
  const unwanted = none?.find(exists)
  return unwanted === undefined ? undefined : `${unwanted} exists`
}

/** Undefined for an invalid pattern. Patterns are those of Go, where `(?i)` at the beginning ignores case. */
function matchesPattern(pattern: string, values: readonly string[]): boolean | undefined {
  const text = pattern.replace(/^(\(\?i\))+/, '')
  try {
    const expression = new RegExp(text, text === pattern ? '' : 'i')
    return values.some((value) => expression.test(value))
  } catch {
    return undefined
  }
}

// Proves that the catalogue has the reasons that do not pass through `draft`: by their types where they have one, and by
// reading the sources where a port declares them as text.
import { readdirSync, readFileSync } from 'node:fs'
import { expect, expectTypeOf, it } from 'vitest'
import type { HaltReason } from '../../../src/core/k3s/decision.ts'
import type { ConditionCase, ConditionType, ReasonOf } from '../../../src/core/model/condition-catalogue.ts'
import { conditionCatalogue } from '../../../src/core/model/condition-catalogue.ts'
import type { CharterResult } from '../../../src/core/planner/context.ts'

const src = new URL('../../../src/', import.meta.url)

function reasonsOf(type: ConditionType): readonly string[] {
  const cases: readonly ConditionCase[] = conditionCatalogue[type].cases
  return cases.flatMap(({ reasons }) => reasons)
}

it('has the reasons of a halted k3s and of a refused initial plan', () => {
  expectTypeOf<HaltReason>().toExtend<ReasonOf<'K3sReady'>>()
  expectTypeOf<Extract<CharterResult, { kind: 'refused' }>['reason']>().toExtend<ReasonOf<'Chartered'>>()
})

it.each<readonly [ConditionType, string, RegExp]>([
  ['SiteAddress', 'adapters/virtual-ip/', /\.ts$/],
  ['ApiAddress', 'adapters/virtual-ip/', /\.ts$/],
  // The reasons in node-status.ts are those of a Kubernetes Node.
  ['K3sReady', 'adapters/k3s/', /(?<!node-status)\.ts$/],
  ['Chartered', 'core/consensus/', /^(acceptor|consensus)\.ts$/],
  ['Chartered', 'core/node/', /^(bootstrap|decisions|connectivity)\.ts$/],
])('has the reasons for %s that %s makes', (type, folder, files) => {
  const lines = readdirSync(new URL(folder, src))
    .filter((name) => files.test(name))
    .flatMap((name) => readFileSync(new URL(folder + name, src), 'utf8').match(/\breason: [^,]*/g) ?? [])
  const made = lines.flatMap((line) => line.match(/(?<!<')(?<=')[A-Z]\w+(?=')/g) ?? [])
  expect(made).not.toEqual([])
  expect(made.filter((reason) => !reasonsOf(type).includes(reason))).toEqual([])
})

it.each(Object.keys(conditionCatalogue) as ConditionType[])(
  'lists each reason of %s once, and says what to do if it is false',
  (type) => {
    const cases: readonly ConditionCase[] = conditionCatalogue[type].cases
    expect(reasonsOf(type)).toEqual([...new Set(reasonsOf(type))])
    expect(cases.filter(({ status, action }) => status === 'false' && action === undefined)).toEqual([])
  },
)

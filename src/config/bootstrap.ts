import type { BootstrapSetting } from '../core/model/spec.ts'
import type { BootstrapBlock } from './schema/muster.ts'
import type { Statements } from './statements.ts'

const base = 'muster.bootstrap'

/** Reads the bootstrap setting; undefined if the block contains none. Reports contradictions. */
export function readBootstrap(
  block: BootstrapBlock | undefined,
  statements: Statements,
): BootstrapSetting | undefined {
  if (block === undefined) return undefined
  const modes = [
    ...(block.expect === undefined ? [] : ['expect']),
    ...(block.voters === undefined ? [] : ['voters']),
    ...(block.single === true ? ['single'] : []),
    ...(block.auto === true ? ['auto'] : []),
  ]
  const [mode, second] = modes
  if (second !== undefined) {
    statements.error(
      `${base}.${second}`,
      `conflicts with ${statements.place(`${base}.${mode}`)}: only one bootstrap mode can be set`,
      'Keep one of `expect`, `voters`, `single` and `auto`.',
    )
    return undefined
  }
  for (const key of ['tolerate', 'slack'] as const) {
    if (block[key] !== undefined && mode !== 'expect') {
      statements.error(`${base}.${key}`, 'requires `expect`', 'Add `expect: <number of nodes>`.')
      return undefined
    }
  }
  if (mode === 'expect') return readExpect(block, block.expect!, statements)
  if (mode === 'voters') return readVoters(block.voters!, statements)
  if (mode === 'single') return { mode: 'expect', expect: 1 }
  return mode === 'auto' ? { mode: 'auto' } : undefined
}

/** `tolerate: t` needs 2·(N − t) > N + slack: two disjoint groups of voters must not both fit (docs/internals/protocol.md). */
function readExpect(
  block: BootstrapBlock,
  expect: number,
  statements: Statements,
): BootstrapSetting | undefined {
  const slack = block.slack ?? 0
  if (block.tolerate === undefined) {
    if (block.slack === undefined) return { mode: 'expect', expect }
    statements.error(`${base}.slack`, 'requires `tolerate`', 'Remove it, or add `tolerate`.')
    return undefined
  }
  const quorum = expect - block.tolerate
  if (2 * quorum > expect + slack) return { mode: 'tolerate', expect, tolerate: block.tolerate, slack }
  const tolerable = Math.ceil((expect - slack) / 2) - 1
  statements.error(
    `${base}.tolerate`,
    `could bootstrap two separate clusters: with ${block.tolerate} of ${expect} nodes missing, ${Math.max(quorum, 0)} are enough to bootstrap, ` +
      `and ${expect + slack} nodes (\`expect\` plus \`slack\`) can form two such groups`,
    tolerable >= 0
      ? `At most \`tolerate: ${tolerable}\` is safe with ${expect} nodes and a slack of ${slack}.`
      : `A slack of ${slack} is too large for ${expect} nodes.`,
  )
  return undefined
}

function readVoters(voters: readonly string[], statements: Statements): BootstrapSetting | undefined {
  const twice = voters.findIndex((voter, index) => voters.indexOf(voter) !== index)
  if (twice >= 0) {
    statements.error(`${base}.voters.${twice}`, 'is a duplicate: this node is already in the list')
    return undefined
  }
  return { mode: 'voters', voters: voters.toSorted() }
}

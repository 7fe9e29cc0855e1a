import { cases } from './cases.ts'
import { mutants } from './mutants.ts'
import { Player } from './player.ts'

/** Takes out one fix at a time. Returns how many of these bugs go unnoticed, or show only by accident. */
export async function runMutants(only = ''): Promise<number> {
  const chosen = mutants.filter(({ name }) => name.includes(only))
  let failures = 0
  for (const { name, breaks, edits } of chosen) {
    await using player = new Player(edits)
    const result = await player.play(cases.find((each) => each.name === `--case ${name}`)!)
    const { belief = 'nothing', text = '' } = result.violation ?? {}
    if (belief !== breaks) failures += 1
    console.log(
      `${belief === breaks ? 'caught' : 'MISSED'}  ${name.padEnd(46)} ${belief}: ${text.split('\n')[0]}`,
    )
  }
  console.log(`${chosen.length} seeded bugs, ${failures} missed`)
  return chosen.length === 0 ? 1 : failures
}

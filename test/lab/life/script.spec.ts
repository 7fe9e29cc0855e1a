// Proves that three seeds in a row play every command of an operator's life, on a site of each size.
import { expect, it } from 'vitest'
import { lifeCommands, lifeScript } from './script.ts'

it.each([1, 2, 3, 5])('any three seeds in a row cover every command on %i nodes', (nodes) => {
  for (let first = 0; first < 30; first++) {
    const steps = [0, 1, 2].flatMap((next) => lifeScript(nodes, first + next, 0).steps)
    expect(new Set(steps)).toEqual(new Set(lifeCommands))
  }
})

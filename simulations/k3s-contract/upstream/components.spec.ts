import { expect, it } from 'vitest'
import { commandLine } from './components.ts'

it.each([
  [[], ['--a=own']],
  [
    ['a=x,y=z', '--a=2', 'b'],
    ['--a=x,y=z', '--a=2', '--b=true'],
  ],
  [
    ['a+=last', 'a-=first'],
    ['--a=first', '--a=own', '--a=last'],
  ],
])('merges %j with the arguments of k3s', (extra, expected) => {
  expect(commandLine({ a: 'own' }, extra)).toEqual(expected)
})

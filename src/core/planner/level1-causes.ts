// Plans of level 1 carry sentences in place of cause codes, and later plans keep them for nodes that have not changed
// since. They are signed data: never reword them. Users see the texts of sentences.ts.
import type { Cause } from '../model/cause.ts'

const causes: ReadonlyMap<string, Cause> = new Map<string, Cause>([
  ['came back as a worker', { code: 'returned' }],
  ['not in the present team', { code: 'not-in-team' }],
  ['initialiser: makes the cluster', { code: 'initialiser' }],
  ['joins the initialiser before the cluster opens', { code: 'team' }],
  [
    'left the control plane: dead: a majority of the voters has not heard of it for long',
    { code: 'server-ended', end: 'died' },
  ],
  [
    'left the control plane: the data of its etcd member are gone',
    { code: 'server-ended', end: 'lost-its-data' },
  ],
  ['left the control plane: the operator banned it', { code: 'server-ended', end: 'banned' }],
  ['died before it had joined the control plane', { code: 'ended-while-joining', end: 'died' }],
  [
    'lost its data before it had joined the control plane',
    { code: 'ended-while-joining', end: 'lost-its-data' },
  ],
  ['was banned before it had joined the control plane', { code: 'ended-while-joining', end: 'banned' }],
])

/** The cause behind a level 1 sentence that users see in other words; undefined if the sentence can be shown as is. */
export function causeOfLevel1(sentence: string): Cause | undefined {
  return causes.get(sentence)
}

// The sentences that plans of level 1 carry in place of cause codes. They are part of the hashed plan, and muster 0.1.0
// writes the same bytes: never reword them. Users see the texts of sentences.ts.
import type { Cause, ServerEnd } from '../model/cause.ts'
import { shortId } from '../model/ids.ts'

const ends: Readonly<Record<ServerEnd, string>> = {
  died: 'died',
  'lost-its-data': 'lost its data',
  banned: 'was banned',
  hung: 'hung',
}

/** A cause as a plan of level 1 carries it. */
export function level1Sentence(cause: Cause): string {
  switch (cause.code) {
    case 'joined':
      return 'joined as a worker'
    case 'returned':
      return 'came back as a worker'
    case 'left':
      return 'left the cluster'
    case 'removed-by-order':
      return 'removed by the operator'
    case 'banned':
      return 'banned by the operator'
    case 'not-in-team':
      return 'not in the present team'
    case 'could-not-join':
      return 'could not join the control plane'
    case 'initialiser':
      return 'initialiser: makes the cluster'
    case 'team':
      return 'joins the initialiser before the cluster opens'
    case 'dead-and-out-of-etcd':
      return 'dead, and no longer a member of etcd'
    case 'one-more-server':
      return `joins the control plane: ${cause.have} of ${cause.need} servers`
    case 'too-many-servers':
      return `left the control plane: the spec wants ${cause.need} servers`
    case 'server-ended':
      return `left the control plane: ${endSentence(cause.end)}`
    case 'ended-while-joining':
      return `${ends[cause.end]} before it had joined the control plane`
    case 'waits-for-replacement':
      return `waits until a server that ${ends[cause.end]} is replaced`
    case 'serves-again':
      return `serves again: ${cause.for.map(shortId).join(', ')} ${ends[cause.end]}`
  }
}

function endSentence(end: ServerEnd): string {
  switch (end) {
    case 'died':
      return 'dead: a majority of the voters has not heard of it for long'
    case 'hung':
      return 'its k3s hung'
    case 'lost-its-data':
      return 'the data of its etcd member are gone'
    case 'banned':
      return 'the operator banned it'
  }
}

/** The cause behind a level 1 sentence that users see in other words; undefined if the sentence can be shown as is. */
export function causeOfLevel1(sentence: string): Cause | undefined {
  return fixedCauses.find((cause) => level1Sentence(cause) === sentence)
}

const fixedCauses: readonly Cause[] = [
  ...(['returned', 'not-in-team', 'initialiser', 'team'] as const).map((code) => ({ code })),
  ...(['died', 'lost-its-data', 'banned'] as const).flatMap((end): Cause[] => [
    { code: 'server-ended', end },
    { code: 'ended-while-joining', end },
  ]),
]

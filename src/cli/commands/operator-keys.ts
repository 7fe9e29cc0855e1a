import type { AccessResource } from '../../api/resources.ts'
import { MusterError } from '../../errors/index.ts'
import { usage } from '../arguments.ts'
import type { Command } from '../command.ts'
import { admitMembers, begin, changeAccess, orderFlags } from './access-requests.ts'

/** Commands that decide which keys may sign. */
export const operatorKeyCommands: readonly Command[] = (['add', 'remove'] as const).map(operatorCommand)

/** A second key that may sign, or a lost one that may not any more. */
function operatorCommand(verb: 'add' | 'remove'): Command {
  const isAdded = verb === 'add'
  return {
    path: ['operator', verb],
    subject: 'agent',
    summary: isAdded
      ? 'Let a second operator key sign orders'
      : 'Take the right to sign orders from a key that is lost or known to others',
    description: isAdded
      ? 'KEY is the file of a key, or its public half (`muster key show`).'
      : 'KEY is the beginning that `muster access` shows, or the file of the key. Another key must sign: that proves that you\nstill have one.',
    positionals: [{ name: 'KEY' }],
    flags: orderFlags,
    examples: [
      isAdded
        ? 'muster operator add second.key --key muster-operator.key'
        : 'muster operator remove 3f9c0a7be512 --key second.key',
    ],
    run: async (invocation) => {
      const [word = ''] = invocation.words
      const { key, present } = await begin(invocation)
      const subject = (isAdded ? undefined : knownKey(word, present)) ?? (await publicKeyOf(word))
      const others = present.operators.filter((each) => each !== subject)
      const operators = isAdded ? [...others, subject].toSorted() : others
      if (!isAdded && others.length === present.operators.length)
        throw usage(`${word} is no key that may sign: see \`muster access\``)
      if (operators.length === 0) throw usage('this is the only key: add another one first')
      // A mistyped `operator add` leaves a key that nobody has. Only a signature proves that a remaining key exists.
      if (!operators.includes((await key.open(present.operators)).publicKey))
        throw new MusterError('ERR_OPERATOR_SELF', { key: subject.slice(0, 12) })
      const done = `${operators.length} key(s) may sign requests`
      await changeAccess(invocation, key, present, { settings: { operators }, done })
      // An agent of muster 0.2.0 does not say which key its token names.
      if (isAdded || (present.tokenKey ?? subject) !== subject) return
      // The passes that the removed key signed prove nothing to newcomers.
      if (present.admission !== 'open') await admitMembers(invocation, { ...present, operators })
      invocation.terminal.stderr.write(
        'Machines that join need a token that names a key that is left: `muster token show` prints one.\n',
      )
    },
  }
}

/** A key that may sign, by the beginning that `muster access` shows: the file of a lost one is not there. */
function knownKey(word: string, { operators }: AccessResource): string | undefined {
  const beginning = word.replace(/…$/, '')
  const known = operators.filter((key) => beginning.length >= 8 && key.startsWith(beginning))
  return known.length === 1 ? known[0] : undefined
}

async function publicKeyOf(word: string): Promise<string> {
  if (/^[0-9a-f]{64}$/.test(word)) return word
  const { readOperatorKey } = await import('../../agent/api/operator.ts')
  return (await readOperatorKey(word)).publicKey
}

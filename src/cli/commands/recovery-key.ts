import { clientOf, optionsOf } from '../agent-access.ts'
import { usage } from '../arguments.ts'
import { agentFlags, type Command } from '../command.ts'
import { signingFlags } from '../operator-key.ts'

export const recoveryKeyCommand: Command = {
  path: ['recovery-key'],
  subject: 'agent',
  summary: "Print the key that unlocks a node's encrypted disk when its TPM refuses",
  description: `Ask any node that is running: other nodes keep the key, sealed to the operator keys, and it is opened on this
computer. If no node is running, use a backup file, or the code on the screen of the locked machine. The output is
a secret. Enter it at that screen. See docs/guides/secure-boot.md.`,
  positionals: [{ name: 'NODE', optional: true }],
  flags: {
    from: { type: 'string', value: 'FILE', summary: 'take it from this backup instead of the site' },
    code: {
      type: 'string',
      value: 'CODE',
      summary: 'the code that the locked machine shows, instead of NODE',
    },
    ...signingFlags,
    ...agentFlags,
  },
  examples: [
    'muster recovery-key edge-3',
    'muster recovery-key edge-3 --from site.age',
    "muster recovery-key --code '6QD0M2XA …'",
  ],
  run: async (invocation) => {
    const { flags, words, terminal } = invocation
    const [node, code, backup] = [words[0], flags.text('code'), flags.text('from')]
    if (code === undefined ? node === undefined : node !== undefined || backup !== undefined)
      throw usage('name a node, or pass only --code')
    if (!flags.isSet('operator-key'))
      throw usage('recovery keys are sealed: pass the operator key with --operator-key FILE')
    const client = await clientOf(invocation)
    const source = code === undefined ? { node: node ?? '', backup } : { code }
    terminal.stdout.write(`${await client.recoveryKey(source, optionsOf(invocation))}\n`)
  },
}

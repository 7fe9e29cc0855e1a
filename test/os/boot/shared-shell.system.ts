// Proves that the commands of `runcmd` share one shell, and that each failure keeps its place, whatever a command does.
import { expect, it } from 'vitest'
import { runProgram } from '../../../src/adapters/exec.ts'
import { readSharedReport, sharedScript } from '../../../src/os/boot/shared-shell.ts'

async function run(
  commands: readonly (string | readonly string[])[],
  secondsMax = 60,
): Promise<{ stdout: string; failures: readonly string[] }> {
  const { stdout, stderr, exitCode } = await runProgram(['/bin/sh', '-c', sharedScript(commands, secondsMax)])
  const { failures } = readSharedReport(commands.length, stderr, exitCode)
  return { stdout, failures: failures.map(({ index, message }) => `${index}: ${message}`) }
}

it('a directory, a variable and a function of one command hold for the next', async () => {
  const commands = ['cd /usr', 'NAME=\'a b\'; say() { echo "$PWD $NAME"; }', 'say', ['echo', "it's", '$NAME']]
  expect(await run(commands)).toEqual({ stdout: "/usr a b\nit's $NAME\n", failures: [] })
})

it('a command that fails, or is none at all, keeps no other from running', async () => {
  const { stdout, failures } = await run(['false', 'if true; then', 'ls /nowhere', 'echo on'])
  expect(stdout).toBe('on\n')
  expect(failures).toEqual([
    '0: the command exited with code 1',
    expect.stringMatching(/^1: the command exited with code 2: .*syntax error/i),
    expect.stringMatching(/^2: the command exited with code 2: .*nowhere/),
  ])
})

it('a command that ends the shell is named', async () => {
  expect(await run(['echo a', 'exit 3', 'echo never'])).toEqual({
    stdout: 'a\n',
    failures: [
      '1: the command exited the shell with code 3; the remaining commands did not run, because they all share one shell',
    ],
  })
  expect((await run(['exit 0'])).failures).toEqual([])
})

it('a slow command is ended, and the next one follows; who waits for his own programs does not wait for others', async () => {
  const { stdout, failures } = await run(['sleep 50', '(sleep 0.1; echo own) & wait', 'echo next'], 1)
  expect(stdout).toBe('own\nnext\n')
  expect(failures).toEqual(['0: the command timed out and was killed'])
})

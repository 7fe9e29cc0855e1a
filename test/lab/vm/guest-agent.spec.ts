// Proves that a command reaches a guest agent whose port loses bytes or answers late.
import { once } from 'node:events'
import { createServer } from 'node:net'
import { createInterface } from 'node:readline'
import { expect, it, onTestFinished } from 'vitest'
import { guestExec } from '../../../src/lab/vm/guest-agent.ts'

/** An agent that answers nothing until a client has sent two requests. Then it answers both, or only the second. */
async function agentThat(first: 'loses' | 'delays'): Promise<string> {
  const path = `\0muster-guest-agent-${process.pid}-${first}`
  const server = createServer((socket) => {
    const answers: string[] = []
    let requests = 0
    socket.on('error', () => undefined)
    createInterface(socket).on('line', (line) => {
      const { execute, arguments: given } = JSON.parse(line.slice(line.indexOf('{')))
      const result = { 'guest-exec': { pid: 7 }, 'guest-exec-status': { exited: true, exitcode: given.pid } }
      if (++requests > 1 || first === 'delays')
        answers.push(`${JSON.stringify({ return: result[execute as keyof typeof result] ?? given.id })}\n`)
      if (requests > 1) socket.write(answers.splice(0).join(''))
    })
  }).listen(path)
  onTestFinished(() => void server.close())
  await once(server, 'listening')
  return path
}

it.each(['loses', 'delays'] as const)('runs a command although the port %s a request', async (first) => {
  const silenceMs = 4_000
  expect(await guestExec(await agentThat(first), 'm1', ['true'], { silenceMs })).toMatchObject({ code: 7 })
})

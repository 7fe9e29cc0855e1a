import { fileURLToPath } from 'node:url'
import { build } from 'rolldown'
import { embedTexts } from '../../../scripts/embed-texts.ts'
import type { VmLab } from '../../../src/lab/vm/vm-lab.ts'
import { patienceMs } from './machines.ts'

const start = `cat >/run/probe.mjs
sed -E '/^(Type|ExecStart|Restart|WatchdogSec)=/d; /^.Service.$/a Type=oneshot\\nExecStart=node /run/probe.mjs\\nStandardOutput=truncate:/run/probe.log' \\
  /usr/lib/systemd/system/muster.service >/run/systemd/system/probe.service
systemctl start probe.service
cat /run/probe.log`

/** Runs a module on a machine, in a copy of the agent's unit. Returns all that it prints. */
export async function runInSandbox(lab: VmLab, machine: string, module: URL): Promise<string> {
  const { output } = await build({
    input: fileURLToPath(module),
    platform: 'node',
    plugins: [embedTexts()],
    write: false,
  })
  const options = { input: output[0].code, timeoutMs: patienceMs(lab, 120), silenceMs: patienceMs(lab, 20) }
  const { stdout, stderr } = await lab.exec(machine, ['sh', '-c', start], options)
  return stdout + stderr
}

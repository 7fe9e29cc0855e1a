// Runs the port's suite on the real device, in whatever network namespace it was started in; prints one JSON
// line a case. The child of overlay-suite.system.ts.
import { runProgram } from '../../../src/adapters/exec.ts'
import { createLinks } from '../../../src/adapters/netlink/links.ts'
import { LocalPlane } from '../../../src/adapters/tun/data-plane.ts'
import { TunOverlay } from '../../../src/adapters/tun/overlay-device.ts'
import { realTime } from '../../../src/system/time.ts'
import { overlaySuite } from '../../support/ports/overlay-suite.ts'

for (const { name, run } of overlaySuite) {
  const device = new TunOverlay(
    { links: createLinks({ run: runProgram }), clock: realTime, plane: new LocalPlane({ clock: realTime }) },
    { settings: { psk: '00', relayKey: '00', self: '12D3KooWSelf', port: 0 } },
  )
  let failure = ''
  try {
    await run({ device, deviceName: 'muster0' })
  } catch (error) {
    failure = String(error)
  }
  await device.stop()
  process.stdout.write(`${JSON.stringify({ name, failure })}\n`)
}

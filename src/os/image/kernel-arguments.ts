import { usage } from '../../errors/index.ts'
import { kernelParameters } from '../model/layout.ts'

/** Each could start another system than the verified one, or keep that from being verified. To the kernel, `-` is `_`. */
const defeating =
  /^(muster\.|(rd\.)?systemd\.verity|(dm_verity|verity)\.|dm_mod\.(create|waitfor)=|(root|init|rdinit|initrd|initrdmem|roothash|usrhash|mount\.usr)=|noinitrd$|__$|LD_\w+=|(module_blacklist|modprobe\.blacklist)=(.*,)?dm_(verity|mod)(,|$))/

/** Whether only muster may put a word on the command line. A configuration may be given there. */
export function isOwnParameter(word: string): boolean {
  const plain = word.replaceAll('"', '')
  return !plain.startsWith(`${kernelParameters.config}=`) && defeating.test(plain.replaceAll('-', '_'))
}

/** The words of `--kernel-arguments`, split as the kernel does. Throws ERR_USAGE. */
export function parseKernelArguments(text: string): readonly string[] {
  if (text.split('"').length % 2 === 0) throw usage('--kernel-arguments has a quote that is not closed')
  if (/[^\P{Cc}\s]/u.test(text)) throw usage('--kernel-arguments contains a control character')
  const words = text.replaceAll(/\s+/g, ' ').match(/(?:[^ "]|"[^"]*")+/g) ?? []
  // The initrd splits at every space, also inside quotes.
  const own = [...words, ...text.split(/\s+/)].find(isOwnParameter)
  if (own !== undefined)
    throw usage(
      `--kernel-arguments: '${own}' is not allowed, because muster selects the root and verifies it itself`,
    )
  return words
}

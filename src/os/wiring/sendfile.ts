export { sendWithoutCopy } from '../../adapters/sendfile.ts'

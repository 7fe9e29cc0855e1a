export { runForwarder } from '../adapters/tun/process/server.ts'

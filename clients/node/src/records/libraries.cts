/** Loads codec and checksum packages on first use. It is CommonJS so that bundlers can follow it. */

/* eslint-disable @typescript-eslint/no-require-imports */

/**
 * Returns the file that contains this code, which may be a bundle. It asks the call stack, because
 * each kind of bundle lacks or replaces the usual variables for that.
 */
function ownFile(): string {
  const { stackTraceLimit } = Error;
  const prepareStackTrace: unknown = Reflect.get(Error, 'prepareStackTrace');
  try {
    Error.stackTraceLimit = 10;
    Error.prepareStackTrace = (_, calls) =>
      calls.map((call) => call.getFileName()).find((file) => /^(file:|\w:)?[/\\]/.test(file ?? ''));
    return new Error().stack ?? `${process.cwd()}/`;
  } finally {
    Object.assign(Error, { prepareStackTrace, stackTraceLimit });
  }
}

/** Returns Node's own `require`, in a way that bundlers do not rewrite. */
function findRequire(own: Partial<NodeJS.Module>): (name: string) => unknown {
  return own.require?.bind(own) ?? process.getBuiltinModule('node:module').createRequire(ownFile());
}

let requireInstalled: ((name: string) => unknown) | undefined;

function load(name: string): unknown {
  // Bundlers include the packages that are named literally. They cannot include native code,
  // so the optional packages are looked up in node_modules at run time.
  if (name === 'snappyjs') return require('snappyjs');
  requireInstalled ??= findRequire(module);
  return requireInstalled(name);
}

export = load;

/** This file's path. It is CommonJS because that works in both builds of the package. */
export = __filename;

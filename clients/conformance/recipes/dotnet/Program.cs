// Runs the program that the first argument names.
await (Task)Type.GetType(args[0], throwOnError: true)!.GetMethod("RunAsync")!.Invoke(null, [])!;

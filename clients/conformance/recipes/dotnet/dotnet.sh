# Uses the .NET SDK that clients/check has installed, unless the system has one.
export DOTNET_CLI_TELEMETRY_OPTOUT=1 DOTNET_NOLOGO=1 DOTNET_TieredPGO=0 DOTNET_LTTNG=0
command -v dotnet >/dev/null || export DOTNET_ROOT=$CLIENTS/dotnet/.sdk/lib/dotnet PATH=$CLIENTS/dotnet/.sdk/lib/dotnet:$PATH

#!/usr/bin/env perl
# Doxygen does not parse C# records or primary constructors. This filter rewrites them as classes
# with a constructor, and turns a record's parameters into properties.
use strict;
use warnings;

my $parentheses = qr/(\((?:[^()]++|(?-1))*\))/;
local $/;
my $source = <>;
$source =~ s{
    ^(\ *(?:public|internal|private)\ (?:sealed\ |readonly\ |partial\ )*)
    (record\ struct|record|class)\ (\w+)(<\w+>)? $parentheses? ([^;\{]*) ([;\{])
}{declare($1, $2, $3, $4 // '', $5, $6, $7)}gemx;
$source =~ s/:\ (?:this|base)$parentheses//gx;    # it also misreads these before "=>"
$source .= "}\n" if $source =~ s/^(namespace [\w.]+);/$1 {/m;    # for Doxygen 1.9
print $source;

sub declare {
    my ($modifiers, $kind, $name, $generic, $parameters, $bases, $end) = @_;
    my $members = $parameters ? "public $name$parameters { }" : '';
    if ($parameters && $kind ne 'class') {
        $members .= " public $1 { get; init; }"
            while $parameters =~ /[(,]\s*([\w.]+(?:<[^()]*?>)?[\[\]?]*\ \w+)/g;
    }
    $bases =~ s/$parentheses//g;
    $modifiers =~ s/readonly //;
    my $keyword = $kind eq 'record struct' ? 'struct' : 'class';
    return "$modifiers$keyword $name$generic$bases\{ $members" . ($end eq ';' ? ' }' : '');
}

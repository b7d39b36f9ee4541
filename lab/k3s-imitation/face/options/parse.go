package options

import (
	"flag"
	"fmt"
	"io"
	"os"
	"strconv"
	"strings"
)

// Values is what was said, by flag name.
type Values struct {
	said map[string][]string
	rest []string // arguments that are no flags
	args []string // what ends up in k3s.io/node-args: files first, then the command line
	env  map[string]string
}

// Parse reads the flags that the files come to and those of the command line
// behind them as one command line, as K3s does, so that the last of two equal
// ones counts and lists add up; the environment fills what is left.
// warn receives K3s' log line for each unknown key of the files; an unknown
// flag on the command line is an error, and for an agent one of the files too.
func Parse(c Command, minor string, args []string, warn func(string)) (Values, error) {
	t := newTable(c, minor)
	v := Values{said: map[string][]string{}, env: map[string]string{}}
	settings, err := readFiles(configFile(args))
	if err != nil {
		return v, err
	}
	var known []string
	for _, word := range flags(settings) {
		name, _, _ := strings.Cut(word, "=")
		if t[strings.TrimLeft(name, "-")] == nil && c.strips {
			warn(fmt.Sprintf("Unknown flag %s found in config.yaml, skipping\n", name))
			continue
		}
		known = append(known, word)
	}
	v.args = []string{c.name}
	for _, word := range append(flags(settings), args...) {
		if name, value, given := strings.Cut(word, "="); given && strings.HasPrefix(word, "--") {
			v.args = append(v.args, name, value)
		} else {
			v.args = append(v.args, word)
		}
	}
	words := append(known, args...)
	for {
		set := t.flagSet(&v)
		if err := set.Parse(words); err != nil {
			return v, err
		}
		// A server reads nothing behind a word that is no flag.
		if words = set.Args(); len(words) == 0 || !c.words {
			break
		}
		v.rest, words = append(v.rest, words[0]), words[1:]
	}
	v.fromEnvironment(t)
	return v, nil
}

// configFile: the variable comes before the flag, and of flags the first counts.
func configFile(args []string) string {
	if file := os.Getenv("K3S_CONFIG_FILE"); file != "" {
		return file
	}
	for i, arg := range args {
		name, file, given := strings.Cut(arg, "=")
		if name != "--config" && name != "-c" {
			continue
		}
		if !given && i+1 < len(args) {
			file = args[i+1]
		}
		return file
	}
	return DefaultConfig
}

func (v *Values) add(f *option, value string) {
	if f.kind == list {
		v.said[f.name] = append(v.said[f.name], value)
	} else {
		v.said[f.name] = []string{value}
	}
}

func (v *Values) fromEnvironment(t table) {
	for _, f := range t {
		value, ok := os.LookupEnv(f.env)
		if f.env == "" || !ok || value == "" {
			continue
		}
		if strings.HasPrefix(f.env, "K3S_") {
			v.env[f.env] = value
		}
		if _, said := v.said[f.name]; !said {
			v.said[f.name] = []string{value}
		}
	}
}

// said is one option while a command line is parsed.
type said struct {
	values *Values
	option *option
}

func (s said) String() string   { return "" }
func (s said) IsBoolFlag() bool { return s.option != nil && s.option.kind == boolean }

func (s said) Set(value string) error {
	if s.option.kind == boolean {
		on, err := strconv.ParseBool(value)
		if err != nil {
			return err
		}
		value = strconv.FormatBool(on)
	}
	s.values.add(s.option, value)
	return nil
}

func (t table) flagSet(v *Values) *flag.FlagSet {
	set := flag.NewFlagSet("k3s", flag.ContinueOnError)
	set.SetOutput(io.Discard)
	for name, option := range t {
		set.Var(said{v, option}, name, "")
	}
	return set
}

// Rest is what was said that is no flag.
func (v Values) Rest() []string { return v.rest }

// Text is the value of a flag, or fallback when it was not given.
func (v Values) Text(name, fallback string) string {
	if said := v.said[name]; len(said) > 0 && said[0] != "" {
		return said[0]
	}
	return fallback
}

// Bool is the value of a switch.
func (v Values) Bool(name string) bool {
	b, err := strconv.ParseBool(v.Text(name, "false"))
	return err == nil && b
}

// Given tells whether anybody set the flag.
func (v Values) Given(name string) bool { return len(v.said[name]) > 0 }

// List is the value of a repeatable flag. K3s splits some of its lists at
// commas (addresses, names, disable) but never the *-arg ones, whose values
// contain commas of their own.
func (v Values) List(name string) []string {
	if strings.HasSuffix(name, "-arg") {
		return v.said[name]
	}
	var all []string
	for _, value := range v.said[name] {
		for _, part := range strings.Split(value, ",") {
			if part = strings.TrimSpace(part); part != "" {
				all = append(all, part)
			}
		}
	}
	return all
}

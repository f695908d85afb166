//go:build unix

package e2e

import (
	"bufio"
	"bytes"
	"encoding/json"
	"io"
	"maps"
	"net/http"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"

	"shoal/cmd/shoal/internal/cli"
	"shoal/internal/chat"
	"shoal/internal/pretrained"
	"shoal/internal/task"
	"shoal/internal/task/tasktest"
	"shoal/internal/testing/need"
	"shoal/internal/testing/tier"
)

// ollamaLines returns the commands that a run's output lists for ollama, as words. None of them may need quotes.
func ollamaLines(t *testing.T, output string) (commands [][]string) {
	t.Helper()
	_, lines, found := strings.Cut(output, "\nollama      ")
	if !found {
		t.Fatalf("no commands for ollama in %s", output)
	}
	for line := range strings.Lines(strings.ReplaceAll(lines, cli.Invoked(), "shoal")) {
		commands = append(commands, strings.Fields(line))
	}
	return commands
}

// trainInto trains alone, and returns what the run prints.
func trainInto(t *testing.T, out, runFile string) string {
	return shoalOut(t, "up", runFile, "--cores", "1", "--page", "none", "--listen", "127.0.0.1:0", "--out", out)
}

func TestExport(t *testing.T) {
	parent := downloaded(t, "llama")
	t.Chdir(t.TempDir())
	commands := ollamaLines(t, trainInto(t, "Tuned", writeRun(t, adapterRun(t, parent, "fp32", 2))))
	again := ollamaLines(t, shoalOut(t, commands[0][1:]...))
	if got := strings.Join(commands[1], " "); got != "ollama create tuned -f tuned-gguf/Modelfile" ||
		!slices.EqualFunc(again, commands[1:], slices.Equal) {
		t.Errorf("the run printed %q, and export %q", commands, again)
	}
	files := folderContents(t, "tuned-gguf")
	for _, want := range []string{"FROM ./model.gguf\nTEMPLATE ", "\nSYSTEM \"Go.\"\n", `stop "<|im_end|>"`} {
		if len(files) != 2 || !strings.Contains(files["Modelfile"], want) {
			t.Errorf("%d files, and the Modelfile lacks %q:\n%s", len(files), want, files["Modelfile"])
		}
	}

	commands = ollamaLines(t, shoalOut(t, "merge", parent, "Tuned", "--out", "whole"))
	shoalOut(t, append(commands[0][1:], "--out", "other/tuned-gguf")...)
	if !maps.Equal(folderContents(t, "other/tuned-gguf"), files) {
		t.Error("the merged model's files differ from those of the adapter")
	}
	if got := folderContents(t, "whole")["Modelfile"]; !strings.HasSuffix(got,
		strings.Replace(files["Modelfile"], "./model.gguf", ".", 1)) {
		t.Errorf("the merged model's Modelfile is %q", got)
	}

	saveAs(t, "tuned-gguf", "Modelfile", "edited")
	shoalOut(t, "export", "whole", "--gguf", "--dtype", "Q8_0", "--out", "tuned-gguf")
	saveAs(t, "tuned-gguf", "model.gguf", "mine")
	shoalOut(t, "export", "whole", "--gguf", "--out", "tuned-gguf")
	files["Modelfile.bak"], files["model.gguf.bak"] = "edited", "mine"
	if got := folderContents(t, "tuned-gguf"); !maps.Equal(got, files) {
		t.Errorf("the folder has %q, or a file is wrong", slices.Sorted(maps.Keys(got)))
	}
}

// Wherever the parent has its template, the saved model has it in both places, and a Modelfile.
func TestSavedTemplate(t *testing.T) {
	for _, moved := range []bool{false, true} {
		parent, out := downloaded(t, "llama"), t.TempDir()
		want, err := chat.Load(os.DirFS(parent))
		if err != nil {
			t.Fatal(err)
		}
		if moved {
			saveAs(t, parent, "chat_template.jinja", want.Source)
			saveAs(t, parent, "tokenizer_config.json", `{"eos_token": "<|im_end|>"}`)
		}
		chats := "chat:" + saveAs(t, t.TempDir(), "a.jsonl", strings.Repeat(chatLine("hi", "Ahoy."), 20))
		upAlone(t, tuningRun(t, parent, chats, 1, 1e-3), "--out", out)
		files, config := folderContents(t, out), map[string]any{}
		json.Unmarshal([]byte(files["tokenizer_config.json"]), &config)
		if files["chat_template.jinja"] != want.Source || config["chat_template"] != want.Source ||
			!strings.Contains(files["Modelfile"], "\nFROM .\nTEMPLATE ") {
			t.Errorf("got %q, %q and %q", files["chat_template.jinja"], config["chat_template"], files["Modelfile"])
		}
	}
}

func TestExportMistakes(t *testing.T) {
	llama, numbered, vit := downloaded(t, "llama"), downloaded(t, "llama"), downloaded(t, "vit")
	saveAs(t, numbered, "chat_template.jinja",
		"{% for m in messages %}{{ loop.index }}{{ m.content }}<|im_end|>{% endfor %}")
	t.Chdir(t.TempDir())
	for want, args := range map[string][]string{
		"add --gguf":        {llama},
		"use bf16 or q8_0":  {llama, "--gguf", "--dtype", "q4"},
		"classifies images": {vit, "--gguf"},
		"another folder":    {llama, "--gguf", "--out", llama},
	} {
		if code, _, stderr := command(t, append([]string{"export"}, args...)...); code != exitWrongInput ||
			!strings.Contains(stderr, want) || len(folderContents(t, ".")) > 0 {
			t.Errorf("%q: exit code %d, %s", args, code, stderr)
		}
	}
	code, stdout, stderr := command(t, "export", numbered, "--gguf")
	if code != exitOK || strings.Contains(stdout, "ollama ") || !strings.Contains(stderr, "can't express") ||
		len(folderContents(t, "llama-gguf")) != 1 {
		t.Errorf("exit code %d, %s%s", code, stdout, stderr)
	}
}

// startOllama starts the test's own server on loopback. It returns its address, and a function that runs a command.
func startOllama(t *testing.T) (address string, ollama func(args ...string) string) {
	program, home := need.Program(t, "ollama"), t.TempDir()
	command := func(host string, args ...string) *exec.Cmd {
		cmd := exec.Command(program, args...)
		cmd.Env = append(os.Environ(), "HOME="+home, "OLLAMA_MODELS="+home, "OLLAMA_HOST="+host, "OLLAMA_NO_CLOUD=1",
			"OLLAMA_MAX_LOADED_MODELS=1")
		return cmd
	}
	server := command("127.0.0.1:0", "serve")
	server.SysProcAttr = &syscall.SysProcAttr{Setpgid: true} // it starts a process for each model
	log, _ := server.StderrPipe()
	if err := server.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { syscall.Kill(-server.Process.Pid, syscall.SIGKILL); server.Wait() })
	lines, listening := bufio.NewScanner(log), regexp.MustCompile(`Listening on (127\.0\.0\.1:\d+)`)
	for address == "" {
		if !lines.Scan() {
			t.Fatal("ollama didn't start")
		}
		if match := listening.FindStringSubmatch(lines.Text()); match != nil {
			address = match[1]
		}
	}
	go io.Copy(io.Discard, log)
	return address, func(args ...string) string {
		cmd, stderr := command(address, args...), new(bytes.Buffer)
		cmd.Stderr = stderr
		out, err := cmd.Output()
		if err != nil {
			return err.Error() + ": " + stderr.String()[max(0, stderr.Len()-300):]
		}
		return strings.TrimSpace(string(out))
	}
}

// Each family learns two answers. After the commands that the run prints, ollama gives them, from a prompt with as many
// tokens as Shoal's.
func TestInOllama(t *testing.T) {
	tier.NeedLong(t)
	address, ollama := startOllama(t)
	chats := "chat:" + saveAs(t, t.TempDir(), "a.jsonl", strings.Repeat(chatLine("hi", "the sea", "and?", "one ship"), 20))
	for _, c := range [][2]string{
		{"gpt2", "granite"}, {"llama3", "smollm3"}, {"llama", "mistral-v1"}, {"qwen2", "smollm3"}, {"qwen3", "granite"},
		{"mistral", "mistral-v3"}, {"mistral", "tekken"}, {"gemma3", "gemma3"}, {"phi3", "phi3"}, {"phi4", "phi4"},
		{"smollm3", "smollm3"}, {"granite", "granite"},
	} {
		t.Run(c[0]+" with the tokenizer of "+c[1], func(t *testing.T) {
			shape, err := pretrained.Architecture(os.DirFS("../../../testdata/hf/" + c[0]))
			if err != nil {
				t.Fatal(err)
			}
			shape.Vocab, shape.Context = 512, 128
			if shape.Window > 0 { // ollama's context would be too short for the chat
				shape.Window = 128
			}
			if shape.FullEvery > 0 || shape.NoRopeEvery > 0 { // as in the real models, which ollama assumes
				shape.Depth, shape.FullEvery, shape.NoRopeEvery = 6, 3*shape.FullEvery, 2*shape.NoRopeEvery
			}
			parent := tasktest.Parent(t, shape, task.BuildModel)
			for name, content := range folderContents(t, "../../../testdata/tokenizers/"+c[1]) {
				saveAs(t, parent, name, content)
			}
			t.Chdir(t.TempDir())
			commands := ollamaLines(t, trainInto(t, c[0], writeRun(t, tuningRun(t, parent, chats, 200, 2e-2))))
			shoalOut(t, commands[0][1:]...)
			ollama(commands[1][1:]...)
			if got := ollama(append(commands[2][1:], "hi")...); got != "the sea" {
				t.Errorf("ollama answers %q, and Shoal %q", got, shoalOut(t, "chat", c[0], "--prompt", "hi"))
			}
			compareChat(t, address, c[0])
		})
	}
}

// compareChat asks the second question of the model in dir, which ollama knows by that name.
func compareChat(t *testing.T, address, dir string) {
	template, err := chat.Load(os.DirFS(dir))
	if err != nil {
		t.Fatal(err)
	}
	messages := []chat.Message{{Role: "system", Content: "Go."}, {Role: "user", Content: "hi"},
		{Role: "assistant", Content: "the sea"}, {Role: "user", Content: "and?"}}
	ids, _ := template.Prompt(messages)
	request, _ := json.Marshal(map[string]any{"model": dir, "messages": messages[1:], "stream": false})
	response, err := http.Post("http://"+address+"/api/chat", "application/json", bytes.NewReader(request))
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	var got struct {
		Message chat.Message
		Tokens  int `json:"prompt_eval_count"`
		Error   string
	}
	json.NewDecoder(response.Body).Decode(&got)
	if strings.TrimSpace(got.Message.Content) != "one ship" || got.Tokens != len(ids) {
		t.Errorf("got %+v, but the prompt has %d tokens", got, len(ids))
	}
}

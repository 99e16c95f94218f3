/* Line editor based on libedit, with tab completion and a per-user history file (mode 0600).
 *
 * While a line is being edited, Ctrl-C is read as a key and discards the current statement. At
 * other times it raises SIGINT, which interrupts the running statement. */
#include "cli/core/command.h"
#include "cli/shell/shell_private.h"
#include "cli/text/statement.h"

#include <errno.h>
#include <histedit.h>
#include <signal.h>

enum { HISTORY_SIZE = 1000 };

struct cli_editor {
    struct cli_shell *shell;
    EditLine *line;
    History *history;
    char *path; /* history file; NULL if the history is not saved */
    const char *prompt;
    bool interrupted;
};

static const char *get_prompt(EditLine *line)
{
    struct cli_editor *e;
    el_get(line, EL_CLIENTDATA, &e);
    return e->prompt;
}

/* Handles Ctrl-C by abandoning the line. */
static unsigned char on_interrupt(EditLine *line, int key)
{
    struct cli_editor *e;
    (void)key;
    el_get(line, EL_CLIENTDATA, &e);
    e->interrupted = true;
    fputs("^C\n", stdout);
    return CC_EOF;
}

/* Handles Ctrl-Z. Suspends the job and restores the original terminal modes until it resumes. */
static unsigned char on_suspend(EditLine *line, int key)
{
    (void)key;
    el_set(line, EL_PREP_TERM, 0);
    kill(0, SIGTSTP); /* the whole process group, as the terminal would */
    el_set(line, EL_PREP_TERM, 1);
    el_set(line, EL_REFRESH);
    return CC_REDISPLAY;
}

/* Returns the length of the longest common prefix of the completions, ignoring case. */
static size_t common_prefix_length(const struct cli_completions *c)
{
    size_t len = strlen(c->words[0]);
    for (size_t i = 1; i < c->count; i++) {
        size_t same = 0;
        while (same < len && c->words[i][same] &&
               (c->words[i][same] | 32) == (c->words[0][same] | 32))
            same++;
        len = same;
    }
    return len;
}

static void print_completions(const struct cli_completions *c)
{
    struct base_slice names[CLI_COMPLETIONS_MAX] = {0};
    for (size_t i = 0; i < c->count; i++)
        names[i] = base_slice_str(c->words[i]);
    putchar('\n');
    cli_columnize(stdout, names, c->count);
}

/* Handles Tab. Inserts the common prefix of the completions, or lists them if that would add
 * nothing. */
static unsigned char on_complete(EditLine *line, int key)
{
    struct cli_editor *e;
    BASE_AUTO_BUF(text, 64 << 20);
    struct cli_completions c;
    unsigned char action = CC_ERROR;
    (void)key;

    el_get(line, EL_CLIENTDATA, &e);
    const LineInfo *info = el_line(line);

    if (base_buf_put_slice(&text, base_buf_view(&e->shell->input->pending)) != BASE_OK ||
        base_buf_put(&text, info->buffer, (size_t)(info->cursor - info->buffer)) != BASE_OK)
        return CC_ERROR;

    cli_shell_complete(e->shell, base_buf_view(&text), &c);
    size_t common = c.count ? common_prefix_length(&c) : 0;
    if (c.count && (common > c.prefix_len || c.count == 1)) {
        char *word = cli_shell_strdup(base_slice(c.words[0], common));
        const char *blank = c.count == 1 && !strpbrk(word, "('.") ? " " : "";
        if (c.prefix_len)
            el_deletestr(line, (int)c.prefix_len);
        el_insertstr(line, word);
        el_insertstr(line, blank);
        free(word);
        action = CC_REFRESH;
    } else if (c.count > 1) {
        print_completions(&c);
        action = CC_REDISPLAY;
    }

    base_arena_fini(&c.arena);
    return action;
}

/* Returns the path of the history file, which the caller must free, or NULL if there is none. */
static char *history_path(void)
{
    char path[CLI_STATE_PATH_MAX];
    struct base_err err = {0};
    int rc = cli_prepare_state_file("shell_history", path, &err);
    if (rc == BASE_OK)
        return cli_shell_strdup(base_slice_str(path));
    if (rc != BASE_E_NOTFOUND)
        fprintf(stderr, "History will not be saved: %s\n", err.text);
    return NULL;
}

int cli_editor_open(struct cli_shell *shell, bool save_history, struct cli_editor **out,
                    struct base_err *err)
{
    struct cli_editor *e = calloc(1, sizeof *e);
    HistEvent event;
    *out = NULL;

    if (e) {
        e->shell = shell;
        e->line = el_init("ringlet", stdin, stdout, stderr);
        e->history = history_init();
    }
    if (!e || !e->line || !e->history) {
        cli_editor_close(e);
        return base_err_set(err, BASE_E_NOMEM, "cannot initialize the line editor");
    }

    el_set(e->line, EL_CLIENTDATA, e);
    el_set(e->line, EL_PROMPT, get_prompt);
    el_set(e->line, EL_EDITOR, "emacs");
    el_set(e->line, EL_HIST, history, e->history);

    el_set(e->line, EL_ADDFN, "shell-interrupt", "Drop the statement", on_interrupt);
    el_set(e->line, EL_ADDFN, "shell-complete", "Complete a word", on_complete);
    el_set(e->line, EL_ADDFN, "shell-suspend", "Stop the job", on_suspend);
    el_set(e->line, EL_BIND, "^C", "shell-interrupt", NULL);
    el_set(e->line, EL_BIND, "^Z", "shell-suspend", NULL);
    el_set(e->line, EL_BIND, "^I", "shell-complete", NULL);
    el_set(e->line, EL_BIND, "^R", "em-inc-search-prev", NULL);
    el_set(e->line, EL_SETTY, "-d", "-isig", NULL); /* no terminal signals while editing */

    history(e->history, &event, H_SETSIZE, HISTORY_SIZE);
    history(e->history, &event, H_SETUNIQUE, 1);
    e->path = save_history ? history_path() : NULL;
    if (e->path)
        history(e->history, &event, H_LOAD, e->path);

    *out = e;
    return BASE_OK;
}

void cli_editor_close(struct cli_editor *e)
{
    HistEvent event;
    if (!e)
        return;
    if (e->path)
        history(e->history, &event, H_SAVE, e->path);
    if (e->line)
        el_end(e->line);
    if (e->history)
        history_end(e->history);
    free(e->path);
    free(e);
}

enum cli_edit cli_editor_read_line(struct cli_editor *e, const char *prompt,
                                   struct base_slice *line)
{
    int len = 0;
    e->prompt = prompt;
    e->interrupted = false;
    /* el_gets() sets the terminal modes only after printing the prompt, so a Ctrl-D typed in
     * between would be lost. */
    el_set(e->line, EL_PREP_TERM, 1);
    const char *text = el_gets(e->line, &len);
    if (e->interrupted)
        return CLI_EDIT_INTERRUPT;
    if (!text || len <= 0)
        return errno == EINTR && cli_interrupted ? CLI_EDIT_INTERRUPT : CLI_EDIT_END;
    *line = base_slice(text, (size_t)len);
    return CLI_EDIT_LINE;
}

void cli_editor_add_history(struct cli_editor *e, struct base_slice statement)
{
    HistEvent event;
    char *text = malloc(statement.len + 3);
    if (!text)
        return;
    memcpy(text, statement.data, statement.len);
    text[statement.len] = 0;
    for (size_t i = 0; i < statement.len; i++)
        if (text[i] == '\n')
            text[i] = ' ';
    bool is_shell_command = cli_statement_is_shell_command(base_slice(text, strcspn(text, " ;")));
    strcpy(text + statement.len, is_shell_command ? "" : ";");
    history(e->history, &event, H_ENTER, text);
    free(text);
}

void cli_editor_print_history(struct cli_editor *e, FILE *out, int count)
{
    HistEvent event;
    int at = 0;
    for (int rc = history(e->history, &event, H_FIRST); rc != -1 && ++at < count;
         rc = history(e->history, &event, H_NEXT))
        ;
    if (at == 0)
        return;
    if (at < count)
        history(e->history, &event, H_LAST);
    do
        fprintf(out, "%s\n", event.str);
    while (history(e->history, &event, H_PREV) != -1);
}

/* Splits CQL text into statements for the console. */

/* Strings, quoted names, $$ bodies $$ and comments may hold a semicolon. */
const PARTS = /'(?:[^']|'')*'|"(?:[^"]|"")*"|\$\$[^]*?\$\$|--.*|\/\/.*|\/\*[^]*?\*\/|;|\w+|[^]/g;

const isComment = part => /^(--|\/\/|\/\*)/.test(part);

/* Within BEGIN … APPLY BATCH and BEGIN … COMMIT TRANSACTION, a semicolon does not end the statement. */
function isComplete(words) {
    const last = words.slice(-2).join(' ');
    return words[0] !== 'BEGIN' || last === 'APPLY BATCH' || last === 'COMMIT TRANSACTION';
}

/* Quotes an identifier, which may be a reserved word such as "order". */
export const quoted = name => `"${name.replaceAll('"', '""')}"`;

export function split(text) {
    const statements = [];
    let at = '',
        words = [];
    const end = () => {
        if (words.length) statements.push(at.trim());
        at = '';
        words = [];
    };
    for (const part of text.match(PARTS) || []) {
        if (part === ';' && isComplete(words)) {
            end();
            continue;
        }
        at += part;
        if (/\S/.test(part) && !isComment(part)) words.push(part.toUpperCase());
    }
    end();
    return statements;
}

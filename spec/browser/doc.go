// Package browser lets tests open the project's web pages in Chromium, on Unix systems. The browser can reach no host but 127.0.0.1,
// to which localhost and all names below .test lead.
package browser
